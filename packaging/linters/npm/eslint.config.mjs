import js from "@eslint/js";
import globals from "globals";

// These globals have the names of ordinary variables, so they would hide a missing import.
const browser = { ...globals.browser, event: "off", name: "off", status: "off" };

export default [
  js.configs.recommended,
  {
    languageOptions: { globals: browser },
    rules: { "curly": "error", "eqeqeq": "error", "prefer-const": "error" },
  },
];
