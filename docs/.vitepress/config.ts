import { defineConfig } from 'vitepress'
import { headingSlug } from '../../scripts/heading-slug.mjs'
import { miniSearch } from './search.ts'
import { sidebar } from './sidebar.ts'
import { markTables } from './tables.ts'

// otherwise, a link to schema.sql counts as one to a page
process.env.VITE_EXTRA_EXTENSIONS = 'sql'

export default defineConfig({
  title: 'Millrace',
  description: 'Durable event streams in your own Postgres, delivered as signed webhooks.',
  lang: 'en',
  cleanUrls: true,
  head: [['link', { rel: 'icon', href: '/logo.svg', type: 'image/svg+xml' }]],
  markdown: {
    theme: { light: 'github-light', dark: 'github-dark' },
    anchor: { slugify: headingSlug },
    config(md) {
      markTables(md)
      // files to download: the site has them at its root, the repository in `public`
      const { normalizeLink } = md
      md.normalizeLink = (url) => normalizeLink(url.replace(/^\.\.\/public\//, '/'))
    },
  },
  // the index of the search is one large file, loaded with the first search
  vite: { build: { chunkSizeWarningLimit: 2000 } },
  themeConfig: {
    logo: '/logo.svg',
    nav: [
      { text: 'Start', link: '/start/install', activeMatch: '^/start/' },
      { text: 'Events', link: '/events/publish', activeMatch: '^/events/' },
      { text: 'Webhooks', link: '/webhooks/', activeMatch: '^/webhooks/' },
      { text: 'Jobs', link: '/jobs/', activeMatch: '^/jobs/' },
      { text: 'Deploy', link: '/deploy/', activeMatch: '^/(deploy|operate)/' },
      { text: 'Reference', link: '/reference/streams', activeMatch: '^/reference/' },
    ],
    sidebar,
    outline: [2, 3],
    search: { provider: 'local', options: { miniSearch } },
  },
})
