/**
 * Gives adapters the current contents of the secrets directory on every access, because secrets change at
 * runtime.
 */
import { passwordsDigest, type SecretsDirectory } from "../../adapters/adapters.ts";

export type LivePasswords = ReturnType<typeof livePasswords>;

export function livePasswords(secrets: SecretsDirectory) {
  /** Every inspection asks for the digest. */
  let last: (Pick<SecretsDirectory, "token" | "postgres"> & { readonly digest: string }) | undefined;
  return {
    get admin() {
      return secrets.postgres.admin;
    },
    get replicator() {
      return secrets.postgres.replicator;
    },
    get app() {
      return secrets.postgres.app;
    },
    get app_b() {
      return secrets.postgres.app_b;
    },
    /** A witness has none to compare, and holds up no change of passwords. */
    get digest() {
      if (!secrets.hasPasswords) return undefined;
      const { token, postgres } = secrets;
      if (last?.token !== token || last.postgres !== postgres)
        last = { token, postgres, digest: passwordsDigest(secrets) };
      return last.digest;
    },
  };
}

export function withToken<T extends object>(
  secrets: SecretsDirectory,
  options: T,
): T & { readonly token: string } {
  return Object.defineProperty(options as T & { readonly token: string }, "token", {
    get: () => secrets.token,
  });
}
