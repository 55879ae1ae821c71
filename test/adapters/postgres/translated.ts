/** PostgreSQL's programs as on a host with another language, for tests of what reads a server's messages. */
import { execFileSync } from "node:child_process";
import { chmodSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** gettext reads the variable LANGUAGE in every locale except "C". */
export const translated = { lc_messages: "C.UTF-8" } as const;

export class TranslatedPrograms implements Disposable {
  readonly binDir: string;
  /** The npm package's programs have only English messages. */
  readonly areTranslated: boolean;

  constructor(binDir: string, language: "de" | "ru") {
    this.binDir = mkdtempSync(join(tmpdir(), "holdfast-language-"));
    chmodSync(this.binDir, 0o755);
    for (const program of readdirSync(binDir))
      if (program !== "postgres") symlinkSync(join(binDir, program), join(this.binDir, program));
    const postgres = join(this.binDir, "postgres");
    writeFileSync(postgres, `#!/bin/sh\nLANGUAGE=${language} exec '${join(binDir, "postgres")}' "$@"\n`);
    chmodSync(postgres, 0o755);
    const help = execFileSync(postgres, ["--help"], { env: { LC_ALL: "C.UTF-8" }, encoding: "utf8" });
    this.areTranslated = !help.includes("Options:");
  }

  [Symbol.dispose](): void {
    rmSync(this.binDir, { recursive: true, force: true });
  }
}
