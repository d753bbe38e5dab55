import { Client } from "@felix/client";

async function token(): Promise<string | null> {
  const response = await fetch("/api/token");
  if (response.status === 401) {
    return null; // signed out, which empties the tables
  }
  if (!response.ok) {
    throw new Error(`the backend returned status ${response.status}`); // the client tries again
  }
  return response.text();
}

export const felix = new Client({ url: import.meta.env.VITE_FELIX_URL as string, tenant: "dev", token });
