/** Writes the code caches of this installation. The Debian package and the image run it. */
import { currentBuild } from "../program-file.ts";
import { writeCodeCaches } from "./code-caches.ts";

const build = currentBuild();
if (build !== null) await writeCodeCaches(build);
