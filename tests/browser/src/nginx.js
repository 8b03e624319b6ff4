// An nginx on loopback that terminates TLS. It does not outlive this process.

import { execFileSync, spawn } from "node:child_process";
import fs from "node:fs";
import os from "node:os";
import path from "node:path";

import { until } from "./wait.js";

/**
 * Starts the nginx on the PATH, and returns the function that stops it.
 * @param {number} port
 * @param {string} directives the rest of the `server` block
 */
export async function startNginx(port, directives) {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), "odradek-nginx-"));
  const certificate =
    "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=proxy " +
    "-keyout key.pem -out certificate.pem";
  execFileSync("openssl", certificate.split(" "), { cwd: folder, stdio: "pipe" });
  const modules = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
  const config = `
    daemon off;
    master_process off;
    pid nginx.pid;
    error_log stderr;
    events {}
    http {
      access_log off;
      ${modules.map((name) => `${name}_temp_path ${name};`).join("\n")}
      server {
        listen 127.0.0.1:${port} ssl;
        ssl_certificate certificate.pem;
        ssl_certificate_key key.pem;
        ${directives}
      }
    }`;
  fs.writeFileSync(path.join(folder, "nginx.conf"), config);
  const nginx = spawn("nginx", ["-p", folder, "-c", "nginx.conf"], { stdio: "inherit" });
  const kill = () => {
    nginx.kill("SIGKILL");
    fs.rmSync(folder, { recursive: true, force: true });
  };
  process.once("exit", kill);
  const ended = new Promise((resolve) => nginx.once("exit", resolve).once("error", resolve));
  // nginx writes this file after it has bound its port.
  await until("nginx listens", () => {
    if (nginx.exitCode !== null) throw new Error("nginx is not on the PATH, or did not start");
    return fs.existsSync(path.join(folder, "nginx.pid"));
  });
  return () => {
    kill();
    return ended;
  };
}
