import {
  convertCssVariables,
  createTheme,
  defaultCssVariablesResolver,
  DEFAULT_THEME,
  mergeMantineTheme,
  type MantineColorsTuple,
} from '@mantine/core'

/** Still water: the one colour that asks to be clicked. */
const river: MantineColorsTuple = [
  '#eaf7f6',
  '#d3ecea',
  '#a5dad6',
  '#73c6c0',
  '#4bb4ad',
  '#2fa098',
  '#1a8980',
  '#0f726b',
  '#0c5d57',
  '#094843',
]

/** For what deletes. Mantine's own red is too light for white text. */
const ember: MantineColorsTuple = [
  '#fdeeed',
  '#fad6d3',
  '#f5b0ab',
  '#f28b85',
  '#e5655f',
  '#d9453f',
  '#c5332e',
  '#bd2b26',
  '#a3231f',
  '#851b18',
]

const slate: MantineColorsTuple = [
  '#e6eaeb',
  '#c3cacc',
  '#9aa5a8',
  '#7b878a',
  '#3a4447',
  '#2a3234',
  '#1d2325',
  '#151a1b',
  '#101415',
  '#0b0e0f',
]

export const theme = createTheme({
  primaryColor: 'river',
  primaryShade: { light: 7, dark: 7 },
  colors: { river, red: ember, dark: slate },
  black: '#161c1d',
  defaultRadius: 'sm',
  radius: { xs: '3px', sm: '6px', md: '8px', lg: '12px', xl: '20px' },
  fontFamily: 'var(--sans)',
  fontFamilyMonospace: 'var(--mono)',
  fontSizes: { xs: '12px', sm: '13px', md: '14px', lg: '16px', xl: '20px' },
  headings: { fontFamily: 'var(--sans)', fontWeight: '600' },
  cursorType: 'pointer',
  respectReducedMotion: true,
  components: {
    Button: { defaultProps: { size: 'xs' } },
    ActionIcon: { defaultProps: { variant: 'subtle', color: 'gray' } },
    SegmentedControl: { defaultProps: { size: 'sm', withItemsBorders: false } },
    TextInput: { defaultProps: { size: 'sm' } },
    // its own lock of the page writes a style element, which the security policy refuses: see base.css
    Modal: {
      defaultProps: {
        lockScroll: false,
        centered: true,
        radius: 'lg',
        padding: 'lg',
      },
    },
    Tooltip: { defaultProps: { openDelay: 300, withArrow: false, fz: 'xs' } },
  },
})

/**
 * Mantine would write its variables into a style element, which the security policy refuses; a style sheet that is
 * made by script is no text in the page.
 */
export function adoptTheme(): void {
  const sheet = new CSSStyleSheet()
  const variables = defaultCssVariablesResolver(mergeMantineTheme(DEFAULT_THEME, theme))
  Object.assign(variables.light, fromTokens)
  Object.assign(variables.dark, fromTokens)
  sheet.replaceSync(convertCssVariables(variables, ':root'))
  document.adoptedStyleSheets = [...document.adoptedStyleSheets, sheet]
}

/** Where a colour has a meaning in the console, Mantine takes the console's (tokens.css). */
const fromTokens = {
  '--mantine-color-text': 'var(--ink)',
  '--mantine-color-body': 'var(--surface)',
  '--mantine-color-dimmed': 'var(--ink-3)',
  '--mantine-color-placeholder': 'var(--ink-3)',
  '--mantine-color-anchor': 'var(--link)',
  '--mantine-color-error': 'var(--bad)',
  '--mantine-color-default': 'var(--surface)',
  '--mantine-color-default-hover': 'var(--hover)',
  '--mantine-color-default-color': 'var(--ink)',
  '--mantine-color-default-border': 'var(--line-strong)',
}
