import js from '@eslint/js'
import globals from 'globals'
import typescript from 'typescript-eslint'

export default [
  js.configs.recommended,
  ...typescript.configs.recommended,
  { files: ['console/**'], languageOptions: { globals: globals.browser } },
  { ignores: ['console/**'], languageOptions: { globals: globals.node } },
]
