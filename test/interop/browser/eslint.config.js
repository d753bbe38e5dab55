// Paths are relative to the repository root, where `npm run check` starts ESLint.

import js from "@eslint/js";
import globals from "globals";
import typescript from "typescript-eslint";

export default [
  js.configs.recommended,
  {
    languageOptions: { globals: globals.browser },
    rules: { curly: "error", eqeqeq: "error", "no-eval": "error", "no-var": "error", "prefer-const": "error" },
  },
  ...typescript.configs.recommendedTypeChecked.map((config) => ({ ...config, files: ["client/js/src/*.ts"] })),
  { files: ["client/js/src/*.ts"], languageOptions: { parserOptions: { projectService: true, tsconfigRootDir: process.cwd() } } },
  { files: ["test/interop/browser/**", "test/interop/kafka/**", "examples/*/server.mjs"], languageOptions: { globals: globals.node } },
];
