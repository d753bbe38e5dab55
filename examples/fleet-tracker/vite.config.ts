import react from "@vitejs/plugin-react";
import { defineConfig } from "vite";

export default defineConfig({
  plugins: [react()],
  // @felix/client is a link to a directory of this repository, where React is not installed.
  resolve: { dedupe: ["react"] },
  server: { proxy: { "/api": `http://127.0.0.1:${process.env.BACKEND_PORT ?? 8001}` } },
});
