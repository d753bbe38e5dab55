import { readFileSync } from "node:fs";
import { TokenIssuer } from "@felix/client/server";

export const TOKEN_SECONDS = 300;

export function setting(name: string): string {
  const value = process.env[name];
  if (!value) {
    throw new Error(`${name} is not set; start the example with run.sh`);
  }
  return value;
}

export const issuer = new TokenIssuer({
  key: readFileSync(setting("SIGNING_KEY_FILE")),
  tenant: "dev",
  admin: setting("FELIX_ADMIN_URL"),
  lifetimeSeconds: TOKEN_SECONDS,
});
