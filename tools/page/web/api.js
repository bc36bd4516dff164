// Requests to `kvfs ui` (tools/page/routes.h). The addresses are relative, so they have the secret.

import { fromLatin1, queryString } from "./names.js";

const EXIT_OK = 0;
const EXIT_PROBLEMS = 2;

/** Returns the response, or throws an error for people. */
export async function request(address, options) {
  let response;
  try {
    response = await fetch(address, options);
  } catch (cause) {
    throw new Error("`kvfs ui` has ended. Run it again, and open its new address.", { cause });
  }
  if (!response.ok) {
    throw new Error((await response.text()).trim());
  }
  return response;
}

async function requestJson(address, options) {
  const text = await (await request(address, options)).text();
  return JSON.parse(text, (_, value) => (typeof value === "string" ? fromLatin1(value) : value));
}

async function runCommand(method, name, parameters) {
  const result = await requestJson(`run/${name}?${queryString(parameters)}`, { method });
  if (result.exit_code !== EXIT_OK && result.exit_code !== EXIT_PROBLEMS) {
    throw new Error(result.messages.trim() || "The command was interrupted.");
  }
  return result;
}

// These three run a command of tools/page/command_table.cc. They return its `json` or `text`, and its
// `messages`.
export const look = (name, path, value) => runCommand("GET", name, { path, value });
export const dryRun = (name, path, value) => runCommand("GET", name, { path, value, dry_run: 1 });
export const act = (name, path, value, plan) => runCommand("POST", name, { path, value, plan });

export const listFolders = () => requestJson("folders");
export const listDirectory = (parameters) => requestJson(`list?${queryString(parameters)}`);
export const fileAddress = (path, at) => `file?${queryString({ path, at })}`;
