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
 * @param onNewLink another link was opened in this tab or frame, which still shows the same view
 */
export function takeTokens(onNewLink: () => void): void {
  const first = tokenInAddress()
  token = first ?? (history.state as { token?: string } | null)?.token
  if (first !== null) history.replaceState({ token }, '', '#/')
  addEventListener('hashchange', ({ oldURL }) => {
    const given = tokenInAddress()
    token = given ?? token
    history.replaceState({ token }, '', given === null ? undefined : oldURL)
    if (given !== null) onNewLink()
  })
}

export function tokenInAddress(): string | null {
  return new URLSearchParams(location.hash.slice(1)).get('token')
}
