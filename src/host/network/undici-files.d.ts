/** undici has types only for its entry point. `undici.ts` applies them to the files that it imports. */
declare module "undici/lib/*";
