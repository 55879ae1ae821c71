/** `holdfast auth users`: manage users and their permissions. */
import { type Command, InvalidArgumentError, Option } from "commander";
import { tokenForMaxMs } from "../../core/auth/directory.ts";
import {
  type Grant,
  type Role,
  roles,
  type UsersChange,
  type UsersView,
} from "../../core/model/access/users.ts";
import { userName } from "../../host/accounts.ts";
import { agentCommand, type Connection, type ConnectOptions, connect, nullWhilePending } from "../connect.ts";
import { exit, reportError } from "../exit.ts";
import { parseSpanWithin } from "../input/span.ts";
import { describeGrant } from "../login/identity.ts";
import { paintFor } from "../output/paint.ts";

const quarterMs = 90 * 86_400_000;
const validFor = (text: string) =>
  new Option("--for <span>", text)
    .argParser(parseSpanWithin(60_000, tokenForMaxMs))
    .default(quarterMs, "90d");
const collect = (value: string, before: readonly string[] = []) => [...before, value];

export function register(program: Command): void {
  const users = program.command("users").description("manage users, service accounts, tokens");
  const add = (name: string, description: string) =>
    agentCommand(users, name).description(description).option("--json", "print as JSON");

  add("list", "list accounts with their roles and tokens").action(async (options: ConnectOptions) => {
    const connection = connect(options);
    const view = await connection.ask((client) => client.people());
    process.stdout.write(options.json ? `${JSON.stringify(view, null, 2)}\n` : render(view));
  });

  add("add", "add a user, or change a user's role; prints a token unless the user logs in with SSO")
    .argument(
      "<name>",
      "name in all records; with an identity provider, the value of its claim, such as an email address",
    )
    .addOption(
      new Option("--role <role>", "role that determines the user's permissions")
        .choices([...roles])
        .makeOptionMandatory(),
    )
    .option("--service <name>", "only actions on this service; may be repeated", collect)
    .option("--region <name>", "only actions that name this region; may be repeated", collect)
    .addOption(validFor("how long the token is valid, 366 days at most"))
    .option(
      "--no-token",
      "create no token, because the user logs in at the identity provider or already has one",
    )
    .option("--machine", "a service account, such as a pipeline")
    .action((name: string, options: ConnectOptions & AddOptions) =>
      send(options, {
        act: "add",
        name,
        kind: options.machine ? "service" : "person",
        role: options.role,
        services: options.service ?? [],
        regions: options.region ?? [],
        tokenForMs: options.token ? options.for : 0,
      }),
    );

  add("remove", "remove an account with its tokens and sessions, at once")
    .argument("<name>", "account")
    .action((name: string, options: ConnectOptions) => send(options, { act: "remove", name }));

  add("token", "make another token for an account, such as before its last one expires")
    .argument("<name>", "account")
    .addOption(validFor("how long it is valid, 366 days at most"))
    .action((name: string, options: ConnectOptions & { readonly for: number }) =>
      send(options, { act: "new-token", name, forMs: options.for }),
    );

  add("revoke", "revoke a token at once")
    .argument("<id>", 'id of the token, from "holdfast auth users list"')
    .action((id: string, options: ConnectOptions) => send(options, { act: "revoke-token", id }));

  add("provider", "let users log in at your identity provider (OpenID Connect)")
    .option("--issuer <url>", "issuer URL of the provider, such as https://login.example.com/realms/ops")
    .option(
      "--client-id <id>",
      "client id of Holdfast at the provider: a public client, with device codes or loopback redirects",
    )
    .option(
      "--claim <name>",
      "claim that identifies a user, which has to be verified at the provider",
      "email",
    )
    .option("--group <name=role>", "role of all members of a group; may be repeated", collectGroup)
    .option("--none", "remove the identity provider; open sessions stay until they expire")
    .action(async (options: ConnectOptions & ProviderOptions) => {
      const { issuer, clientId, claim, group } = options;
      if (options.none) return await send(options, { act: "no-provider" });
      if (issuer === undefined || clientId === undefined)
        return reportError("name --issuer and --client-id, or --none", exit.usage);
      await send(options, {
        act: "provider",
        issuer: issuer.replace(/\/\.well-known\/openid-configuration$/, ""),
        clientId,
        claim,
        groups: group ?? {},
      });
    });

  add("shared-token", "restrict the regions' shared token to processes, or give it admin rights again")
    .argument(
      "<for>",
      '"processes": users can only read with it, and open an emergency access ("holdfast auth break-glass"); "admin": it allows everything, which is the default',
    )
    .action(async (use: string, options: ConnectOptions) => {
      if (use !== "processes" && use !== "admin")
        return reportError('must be "processes" or "admin"', exit.usage);
      await send(options, { act: "shared-token", for: use });
    });

  add("sign-out", "close all sessions and revoke emergency access; tokens stay valid").action(
    (options: ConnectOptions) => send(options, { act: "sign-out" }),
  );
}

interface AddOptions {
  readonly role: Role;
  readonly service?: readonly string[];
  readonly region?: readonly string[];
  readonly for: number;
  readonly token: boolean;
  readonly machine?: boolean;
}

interface ProviderOptions {
  readonly issuer?: string;
  readonly clientId?: string;
  readonly claim: string;
  readonly group?: Readonly<Record<string, Role>>;
  readonly none?: boolean;
}

function collectGroup(
  text: string,
  before: Readonly<Record<string, Role>> = {},
): Readonly<Record<string, Role>> {
  const at = text.lastIndexOf("=");
  const role = roles.find((one) => one === text.slice(at + 1));
  if (at < 1 || role === undefined)
    throw new InvalidArgumentError(`must be a group and one of ${roles.join(", ")}, such as sre=operator`);
  return { ...before, [text.slice(0, at)]: role };
}

async function send(options: ConnectOptions, change: UsersChange): Promise<void> {
  const connection = connect(options);
  const response = await connection.ask((client) => client.changePeople({ ...change, by: userName() }));
  if (change.act === "add") await warnOfUnknown(connection, change);
  if (options.json) return void process.stdout.write(`${JSON.stringify(response, null, 2)}\n`);
  if (response.token === null) return void process.stdout.write("done\n");
  process.stderr.write(
    'the token is shown once. Its owner saves it with "holdfast auth login --with-token":\n',
  );
  process.stdout.write(`${response.token}\n`);
  if (change.act === "add") await warnOfFormerTokens(connection, change.name);
}

/** Users are added again when they have lost their token. */
async function warnOfFormerTokens(connection: Connection, name: string): Promise<void> {
  const view = await nullWhilePending(connection.ask((client) => client.people()));
  const tokens = view?.accounts.find((account) => account.name === name)?.tokens ?? [];
  for (const { id } of tokens.slice(0, -1))
    process.stderr.write(
      `warning: an earlier token of ${name} stays valid; if it is lost: holdfast auth users revoke ${id}\n`,
    );
}

/** A limit with a misspelled name allows nothing. But the name may also belong to a future service. */
async function warnOfUnknown(
  connection: Connection,
  { services, regions }: Pick<Grant, "services" | "regions">,
): Promise<void> {
  if (services.length + regions.length === 0) return;
  // The new token is not shown yet, and must not be lost.
  const view = await nullWhilePending(connection.ask((client) => client.status()));
  if (view === null) return;
  for (const [what, limits, known] of [
    ["service", services, view.services],
    ["region", regions, view.regions],
  ] as const) {
    const names = known.map(({ name }) => name);
    for (const limit of limits)
      if (!names.includes(limit))
        process.stderr.write(
          `warning: there is no ${what} ${limit} yet; known: ${names.join(", ") || "none"}\n`,
        );
  }
}

function render(view: UsersView): string {
  const paint = paintFor(process.stdout);
  const dayOf = (at: number) => new Date(at).toISOString().slice(0, 10);
  const now = Date.now();
  const { accounts, provider, sharedToken } = view;
  const lines = accounts.flatMap(({ name, kind, tokens, ...grant }) => [
    `${paint("bold", name)}${kind === "service" ? " (service)" : ""}  ${describeGrant(grant as Grant)}`,
    ...tokens.map(({ id, until }) =>
      until <= now
        ? paint("dim", `  token ${id}, expired ${dayOf(until)}`)
        : `  token ${id}, until ${dayOf(until)}`,
    ),
  ]);
  const groups = Object.entries(provider?.groups ?? {}).map(([group, role]) => `${group} is ${role}`);
  const shared =
    sharedToken === "admin"
      ? 'the regions\' shared token allows everything ("holdfast auth users shared-token processes" restricts it)'
      : "the regions' shared token is for processes, for reading, and for an emergency access";
  return `${[
    ...(lines.length === 0
      ? ['there are no accounts yet: "holdfast auth users add NAME --role ROLE"']
      : lines),
    "",
    provider === null
      ? "no identity provider"
      : `users log in at ${provider.issuer} by ${provider.claim}${groups.length > 0 ? `; ${groups.join(", ")}` : ""}`,
    shared,
  ].join("\n")}\n`;
}
