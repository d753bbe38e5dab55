// Paths are relative to the repository root, where `npm run check` starts ESLint.

import js from "@eslint/js";
import reactHooks from "eslint-plugin-react-hooks";
import globals from "globals";
import typescript from "typescript-eslint";

const typed = ["client/js/src/*.ts", "examples/fleet-tracker/**/*.{ts,tsx}"];

export default [
  { ignores: ["examples/*/dist"] },
  js.configs.recommended,
  {
    languageOptions: { globals: globals.browser },
    rules: { curly: "error", eqeqeq: "error", "no-eval": "error", "no-var": "error", "prefer-const": "error" },
  },
  ...typescript.configs.recommendedTypeChecked.map((config) => ({ ...config, files: typed })),
  { ...reactHooks.configs.flat.recommended, files: ["examples/fleet-tracker/src/*"] },
  { files: typed, languageOptions: { parserOptions: { projectService: true, tsconfigRootDir: process.cwd() } } },
  { files: ["test/interop/browser/**", "test/interop/kafka/**", "examples/*/server.mjs"], languageOptions: { globals: globals.node } },
];
