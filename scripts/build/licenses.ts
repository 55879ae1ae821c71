/** Lists the libraries whose code is in a build, with the licences that must accompany it. */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** In `dist`. A JSON array of the libraries' keys in package-lock.json, for the SBOM. */
export const bundledListFile = "bundled.json";

/** `inputs`: the bundled files, relative to the checkout. */
export function writeLicenses(root: string, directory: string, inputs: readonly string[]): void {
  const all = inputs.flatMap((file) => /^.*node_modules\/(@[^/]+\/)?[^/]+/.exec(file)?.[0] ?? []);
  const libraries = [...new Set(all)].sort();
  writeFileSync(join(directory, bundledListFile), `${JSON.stringify(libraries, null, 2)}\n`);
  const notices = new Set(libraries.map((library) => noticeOf(join(root, library))));
  writeFileSync(join(directory, "LICENSES.txt"), [...notices].join(`\n${"-".repeat(80)}\n\n`));
}

function noticeOf(library: string): string {
  const { name, version, license } = JSON.parse(readFileSync(join(library, "package.json"), "utf8"));
  const files = readdirSync(library).sort();
  const read = (file: string) => readFileSync(join(library, file), "utf8").trim();
  const texts = files.filter((file) => /^(licen[cs]e|notice|copyright)/i.test(file)).map(read);
  // Some libraries have their licence only at the end of their README.
  const inReadme = () =>
    files
      .filter((file) => /^readme/i.test(file))
      .flatMap((file) => /^#+ licen[cs]e.*/ims.exec(read(file))?.[0] ?? []);
  const found = texts.length > 0 ? texts : inReadme();
  if (typeof license !== "string") throw new Error(`${name} declares no licence, so it cannot be bundled`);
  return [`${name} ${version}, ${license}`, ...found, ""].join("\n\n");
}
