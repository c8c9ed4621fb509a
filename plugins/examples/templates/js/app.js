// The tools of manifest.toml.
//
// For granted hosts, `import fetchBytes from "fetch"` and call `fetchBytes(url)`.
// This is not Node.js: there is no `fs` or `process.env` to reach folders and secrets.

const tools = {
  "{{name}}": ({ name }) => ({ greeting: `Hello, ${name}!` }),
};

/** Runs a tool; parameters and result are JSON. */
export function call(tool, parameters) {
  try {
    return JSON.stringify(tools[tool](JSON.parse(parameters)) ?? null);
  } catch (error) {
    // Throwing an Error instead of a string would crash the component.
    throw String(error);
  }
}
