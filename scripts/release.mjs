// `npm run release` checks a tag and that `.ci/run release` has passed on it, and packs its package, in
// .github/workflows/release.yml. Another job publishes that file. `--dry-run` writes no package, and works anywhere.
// `--tag-only` only checks the tag, before the tests run.
import { execFileSync, spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { keyOfPart, lastHunt, parts, source } from './suites/gate.mjs'
import { hasPassed } from './suites/receipts.mjs'

const { env } = process
const dryRun = process.argv.includes('--dry-run')
const tagOnly = process.argv.includes('--tag-only')
const committed = readFileSync('package.json', 'utf8')
const manifest = JSON.parse(committed)

/** npm refuses a provenance whose repository is not the one in package.json. */
function addresses() {
  if (!env.GITHUB_REPOSITORY) return {}
  const page = `${env.GITHUB_SERVER_URL}/${env.GITHUB_REPOSITORY}`
  return {
    repository: { type: 'git', url: `git+${page}.git` },
    homepage: manifest.homepage ?? `${page}#readme`,
    bugs: manifest.bugs ?? `${page}/issues`,
  }
}

const tag = `v${manifest.version}`
const released = new RegExp(`^## ${manifest.version.replaceAll('.', '\\.')} \\(\\d{4}-\\d\\d-\\d\\d\\)$`, 'm')

const untested = tagOnly ? [] : parts.filter((part) => !hasPassed(keyOfPart(part)))

const problems = [
  !env.GITHUB_REPOSITORY &&
    `Publishing needs a repository on GitHub and an account on npm. See docs/contributing/release.md, and push the tag ${tag}.`,
  env.GITHUB_REPOSITORY &&
    env.GITHUB_REF !== `refs/tags/${tag}` &&
    `package.json has the version ${manifest.version}, so the tag has to be ${tag}.`,
  env.GITHUB_REPOSITORY &&
    spawnSync('git', ['merge-base', '--is-ancestor', 'HEAD', 'refs/remotes/origin/main']).status !== 0 &&
    'This commit is not on main. Push it to main first, and then its tag.',
  !released.test(readFileSync('CHANGELOG.md', 'utf8')) &&
    `CHANGELOG.md has no date for ${manifest.version}. Its heading has to be "${manifest.version} (YYYY-MM-DD)".`,
  execFileSync('git', ['status', '--porcelain']).length > 0 &&
    'There are uncommitted changes. Commit them first.',
  lastHunt.source !== source && 'The source has changed since the last hunt. Run `.ci/run hunt`, and commit.',
  untested.length > 0 &&
    `Not every test has passed on this commit. Run \`.ci/run release ${untested.join(' ')}\`.`,
].filter(Boolean)

if (!tagOnly && (dryRun || problems.length === 0)) {
  execFileSync('npm', ['run', 'build'], { stdio: 'inherit' })
  writeFileSync('package.json', `${JSON.stringify({ ...manifest, ...addresses() }, null, 2)}\n`)
  try {
    const flags = ['--ignore-scripts', ...(dryRun ? ['--dry-run'] : [])]
    // npm has said why, and a stack would only hide that
    if (spawnSync('npm', ['pack', ...flags], { stdio: 'inherit' }).status !== 0) process.exitCode = 1
  } finally {
    writeFileSync('package.json', committed)
  }
}
// last, so that npm's list of files doesn't hide them
for (const problem of problems) process.stderr.write(`${problem}\n`)
if (problems.length > 0 && !dryRun) process.exitCode = 1
