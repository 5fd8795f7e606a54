// SPDX-License-Identifier: Apache-2.0
// ESLint's rules for the dashboard's page. tools/lint runs it.

import { realpathSync } from "node:fs";
import { createRequire } from "node:module";

// The packages are beside the running ESLint (tools/setup-web), and not beside this file.
const js = createRequire(realpathSync(process.argv[1]))("@eslint/js");

const MARKUP = ["innerHTML", "outerHTML", "insertAdjacentHTML", "setHTMLUnsafe", "createContextualFragment", "srcdoc"];

export default [
  js.configs.recommended,
  {
    languageOptions: { ecmaVersion: 2022 },
    linterOptions: { reportUnusedDisableDirectives: "error" },
    rules: {
      "no-undef": "off", // tsc knows the browser's names.
      "no-restricted-properties": ["error", ...MARKUP.map((property) => ({ property, message: "Text must stay text: use h()." }))],
      "no-eval": "error",
      "no-console": "error",
      "no-var": "error",
      "prefer-const": "error",
      "eqeqeq": "error",
      "max-len": ["error", 132],
      "max-lines": ["error", 250],
      "max-lines-per-function": ["error", 60],
      "quotes": ["error", "double"],
      "semi": "error",
    },
  },
];
