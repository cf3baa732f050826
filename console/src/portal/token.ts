let token: string | undefined

/** The token of the newest link that was opened here; undefined: there is none. */
export function currentToken(): string | undefined {
  return token
}

/**
 * Takes the token of the link that led here, and of each later one.
 *
 * It comes behind the `#`, which goes to no server, log or referrer, and leaves the address at once, so that whoever copies the
 * address gives nothing away. From then on the history of this frame keeps it: that survives a reload, and works where browsers
 * refuse an embedded page its cookies and storage, or share them between two portals on one page. Since the browser sends it
 * nowhere by itself, a page that frames the portal has nothing to gain from a click on it.
 *
 * @param onNewLink another link with the same access was opened here, and the view stays. Any other one reloads the page.
 */
export function takeTokens(onNewLink: () => void): void {
  const first = tokenInAddress()
  token = first ?? (history.state as { token?: string } | null)?.token
  if (first !== null) history.replaceState({ token }, '', '#/')
  // also for an entry with the same address, which may still have an earlier link
  addEventListener('popstate', () => history.replaceState({ token }, ''))
  addEventListener('hashchange', ({ oldURL }) => {
    const given = tokenInAddress()
    // nothing of one customer may stay in the page of another, whatever the server answers
    if (given !== null && accessOf(given) !== accessOf(token)) return location.reload()
    // a host that answers an expired link with the same one would be asked again without end
    const isNew = given !== null && given !== token
    token = given ?? token
    history.replaceState({ token }, '', given === null ? undefined : oldURL)
    if (isNew) onNewLink()
  })
}

/** The tenant, stream and rights that a token claims. Only good for comparing: nobody has checked its signature. */
function accessOf(token = ''): string {
  try {
    const claims = /^mr_token_([\w-]+)/.exec(token)![1]!
    const { tenantKey, stream, portal } = JSON.parse(atob(claims.replaceAll('-', '+').replaceAll('_', '/')))
    const { readOnly, format, formats, types } = portal
    return JSON.stringify([tenantKey, stream, readOnly === true, format, formats, types])
  } catch {
    return token
  }
}

export function tokenInAddress(): string | null {
  return new URLSearchParams(location.hash.slice(1)).get('token')
}
