// The official TypeScript MCP client, driven by clients.py.
// Its argument is JSON: {revision, url, token} or {revision, command}. It prints the revision and
// the tools it found, then answers each input line {name, arguments} with {result, progress}.
import { createRequire } from "node:module";
import { createInterface } from "node:readline";

// The packages are not installed next to this file.
const require = createRequire(`${process.env.MCP_PACKAGES}/`);
const { Client, StreamableHTTPClientTransport } = require("@modelcontextprotocol/client");
const { StdioClientTransport } = require("@modelcontextprotocol/client/stdio");

const { revision, url, token, command } = JSON.parse(process.argv[2]);
const print = (value) => console.log(JSON.stringify(value));
const mode = revision === "2025-11-25" ? "legacy" : { pin: revision };
const client = new Client({ name: "interop", version: "1" }, { versionNegotiation: { mode } });
const requestInit = { headers: { Authorization: `Bearer ${token}` } };

await client.connect(
  url
    ? new StreamableHTTPClientTransport(new URL(url), { requestInit })
    : new StdioClientTransport({ command: command[0], args: command.slice(1) }),
);
const { tools } = await client.listTools();
print({ revision: client.getNegotiatedProtocolVersion(), tools: tools.map((tool) => tool.name) });
for await (const line of createInterface({ input: process.stdin })) {
  const progress = [];
  const onprogress = (step) => progress.push(step.progress);
  print({ result: await client.callTool(JSON.parse(line), { onprogress }), progress });
}
await client.close();
