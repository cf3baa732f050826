/** The version in package.json, for code that can't read files. */
export const version = '0.10.0'
