/**
 * Notifications as their receivers get them: a signed webhook, Slack, PagerDuty, a real mail server and a
 * real Alertmanager.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createHmac } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer, type IncomingHttpHeaders } from "node:http";
import { syncBuiltinESMExports } from "node:module";
import type { AddressInfo } from "node:net";
import os from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { SMTPServer } from "smtp-server";
import { openChannel } from "../../../../src/adapters/notify/open.ts";
import { messageOf } from "../../../../src/adapters/notify/slack.ts";
import { freePort } from "../../../../src/adapters/system/free-port.ts";
import type { Channel, NotificationMessage } from "../../../../src/core/model/notification.ts";
import type { SendOutcome } from "../../../../src/ports/messenger.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const folder = temporaryDirectory();
const never = new AbortController().signal;

const notice: NotificationMessage = {
  id: "alarm-1-on-call-1",
  alarm: "alarm-1",
  about: "opened",
  urgency: "page",
  title: "shop: writes to <orders> are not served",
  lines: ["writes to orders are NOT served", "the agent of eu-west is silent"],
  topology: "shop",
  region: "eu-central",
  at: Date.UTC(2026, 11, 22),
  link: "http://10.1.0.7:7070/console/#/now",
};

interface Taken {
  readonly path: string;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

/** Responds as each service documents, or with `status`. */
async function receiver(status = 202) {
  const taken: Taken[] = [];
  const server = createServer((request, response) => {
    void text(request).then((body) => {
      taken.push({ path: request.url ?? "", headers: request.headers, body });
      if (request.url === "/text-only" && "blocks" in JSON.parse(body))
        return void response.writeHead(400).end('{"error": "no field is called blocks"}');
      const moved = status === 301 ? { location: "https://hooks.example.com/secret" } : {};
      response.writeHead(status, moved).end(status < 300 ? "ok" : "no such hook");
    });
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { url, taken, [Symbol.dispose]: () => void server.close() };
}

function fileWith(name: string, content: string): string {
  const file = join(folder, name);
  writeFileSync(file, `${content}\n`, { mode: 0o600 });
  return file;
}

async function send(channel: Channel, what = notice): Promise<SendOutcome> {
  const opened = openChannel(channel);
  assert.ok(opened.kind === "messenger");
  return opened.messenger.send(what, never);
}

test("a webhook gets the notification as JSON, with an ID and a verifiable signature", async () => {
  using hook = await receiver();
  const secretFile = fileWith("secret", "a secret");
  assert.deepEqual(await send({ kind: "webhook", url: `${hook.url}/a`, secretFile }), { kind: "sent" });
  const [taken] = hook.taken;
  assert.deepEqual(JSON.parse(taken?.body ?? ""), { schema: 1, ...notice });
  assert.equal(taken?.headers["x-holdfast-delivery"], notice.id);
  const [, time = "", signature] =
    /^t=(\d+),v1=(\w+)$/.exec(String(taken?.headers["x-holdfast-signature"])) ?? [];
  assert.equal(signature, createHmac("sha256", "a secret").update(`${time}.${taken?.body}`).digest("hex"));
});

test("the error for a redirect names its target, and the error for a URL file without a URL names the file", async () => {
  using hook = await receiver(301);
  const moved = JSON.stringify(await send({ kind: "slack", urlFile: fileWith("moved", hook.url) }));
  assert.match(moved, /answered 301: it redirects to https:\/\/hooks\.example\.com, /);
  const unset = await send({ kind: "slack", urlFile: fileWith("unset", "<your webhook>") });
  assert.match(JSON.stringify(unset), /unset contains no URL/);
});

test("a receiver's rejection is reported without its URL, which may be a secret", async () => {
  using hook = await receiver(404);
  const urlFile = fileWith("slack", `${hook.url}/services/T0/B0/secret`);
  const refused = await send({ kind: "slack", urlFile });
  assert.ok(refused.kind === "failed");
  assert.match(refused.because, /^127\.0\.0\.1:\d+ answered 404: no such hook$/);
  const missing = await send({ kind: "slack", urlFile: join(folder, "nowhere") });
  assert.match(missing.kind === "failed" ? missing.because : "", /nowhere: no such file/);
});

test("a chat server without block support gets plain text", async () => {
  using hook = await receiver(200);
  const urlFile = fileWith("text-only", `${hook.url}/text-only`);
  assert.deepEqual(await send({ kind: "slack", urlFile }), { kind: "sent" });
  assert.deepEqual(JSON.parse(hook.taken.at(-1)?.body ?? ""), { text: messageOf(notice).text });
});

test("names cannot become markup in a chat", async () => {
  using hook = await receiver(200);
  const title = "writes to <orders> are *not* served";
  await send({ kind: "slack", urlFile: fileWith("chat", hook.url) }, { ...notice, title });
  const { text: short, blocks } = JSON.parse(hook.taken[0]?.body ?? "") as {
    readonly text: string;
    readonly blocks: readonly { readonly text: { readonly type: string; readonly text: string } }[];
  };
  assert.match(short, /writes to &lt;orders&gt; are/);
  // Mattermost, Rocket.Chat and Discord show only this field.
  for (const part of [...notice.lines, notice.link]) assert.ok(short.includes(part), short);
  const long = messageOf({ ...notice, lines: ["x".repeat(3000)] });
  assert.ok(long.text.length < 2000 && long.text.includes(notice.link));
  const marked = blocks
    .filter(({ text: { type } }) => type !== "plain_text")
    .map(({ text: one }) => one.text);
  assert.deepEqual(marked, [`<${notice.link}|Open the console>`]);
  assert.match(blocks[0]?.text.text ?? "", /writes to <orders> are \*not\* served$/);
});

test("Slack and PagerDuty get a link to the alert's entry in the manual", async () => {
  using hook = await receiver(200);
  const url = "http://10.1.0.7:7070/manual/guide/pages.html#writes-stopped";
  const linked = { ...notice, manual: [{ entry: "writes-stopped", url }] };
  await send({ kind: "pagerduty", keyFile: fileWith("manual-key", "R0UT1NG"), url: hook.url }, linked);
  assert.equal(JSON.parse(hook.taken[0]?.body ?? "").links[0].href, url);
  const { text: short, blocks } = messageOf({ ...linked, lines: ["x".repeat(3000)] });
  assert.ok(short.length < 2000 && short.includes(`<${url}|`));
  assert.ok(JSON.stringify(blocks).includes(`"mrkdwn","text":"<${url}|`));
});

test("all notifications of an alert form one PagerDuty alert, which resolves with it", async () => {
  using hook = await receiver();
  const keyFile = fileWith("key", "R0UT1NG");
  for (const about of ["opened", "acknowledged", "over"] as const)
    await send({ kind: "pagerduty", keyFile, url: hook.url }, { ...notice, about });
  const events = hook.taken.map(({ body }) => JSON.parse(body) as Readonly<Record<string, string>>);
  assert.deepEqual(
    events.map(({ event_action }) => event_action),
    ["trigger", "acknowledge", "resolve"],
  );
  assert.equal(new Set(events.map(({ dedup_key }) => dedup_key)).size, 1);
  assert.equal(hook.taken[0]?.path, "/v2/enqueue");
});

test("an escalated alert opens another PagerDuty alert, and all of them resolve together", async () => {
  using hook = await receiver();
  const keyFile = fileWith("grown-key", "R0UT1NG");
  const sent = [{ about: "opened" }, { about: "worse", alert: 2 }, { about: "over", alert: 2 }] as const;
  for (const news of sent) await send({ kind: "pagerduty", keyFile, url: hook.url }, { ...notice, ...news });
  const events = hook.taken.map(({ body }) => JSON.parse(body) as Readonly<Record<string, string>>);
  assert.deepEqual(
    events.map(({ event_action, dedup_key }) => `${event_action} ${dedup_key}`),
    [
      "trigger holdfast-shop-alarm-1",
      "trigger holdfast-shop-alarm-1-2",
      "resolve holdfast-shop-alarm-1",
      "resolve holdfast-shop-alarm-1-2",
    ],
  );
});

test("fifty escalations keep at most ten PagerDuty alerts open, and all are resolved", async () => {
  using hook = await receiver();
  const keyFile = fileWith("old-key", "R0UT1NG");
  const grown = Array.from({ length: 49 }, (_, at) => ({ about: "worse", alert: at + 2 }) as const);
  const open = new Set<string>();
  const alerts = { trigger: 0, resolve: 0 };
  for (const news of [{ about: "opened" } as const, ...grown, { about: "over", alert: 50 } as const]) {
    await send({ kind: "pagerduty", keyFile, url: hook.url }, { ...notice, ...news });
    for (const { body } of hook.taken.splice(0)) {
      const { event_action: action, dedup_key: key } = JSON.parse(body) as {
        readonly event_action: keyof typeof alerts;
        readonly dedup_key: string;
      };
      alerts[action]++;
      if (action === "trigger") open.add(key);
      else open.delete(key);
    }
    assert.ok(open.size <= 10);
  }
  assert.deepEqual([open.size, alerts], [0, { trigger: 50, resolve: 50 }]);
});

const links = [
  {
    region: "eu-central",
    url: "http://10.2.0.7:7070/alarm/alarm-1/on-call/0123456789abcdef0123456789abcdef",
  },
  { region: "eu-north", url: "http://10.3.0.7:7070/alarm/alarm-1/on-call/0123456789abcdef0123456789abcdef" },
];

test("each notification has an acknowledgement link to a region other than the sender", async () => {
  using hook = await receiver(202);
  const open = { ...notice, acknowledge: links };
  await send({ kind: "webhook", url: hook.url }, open);
  await send({ kind: "slack", urlFile: fileWith("links", hook.url) }, open);
  await send({ kind: "pagerduty", keyFile: fileWith("links-key", "R0UT1NG"), url: hook.url }, open);
  const [webhook, slack, pager] = hook.taken.map(({ body }) => JSON.parse(body));
  const { url } = links[1] as (typeof links)[1];
  assert.equal(webhook.acknowledge[1].url, url);
  assert.match(JSON.stringify(slack.blocks), new RegExp(`<${url}\\|at eu-north>`));
  assert.equal(pager.links[2].href, url);
});

test("the emails of one alert form one thread", async () => {
  const mails: string[] = [];
  const server = new SMTPServer({
    authOptional: true,
    disabledCommands: ["STARTTLS"],
    allowInsecureAuth: true,
    onAuth: ({ username, password }, _session, done) =>
      done(password === "pw" ? null : new Error("wrong password"), { user: username }),
    onData: (stream, _session, done) => {
      stream.once("end", () => done());
      void text(stream).then((mail) => mails.push(mail));
    },
  });
  const port = await freePort();
  await new Promise<void>((resolve) => server.listen(port, "127.0.0.1", resolve));
  try {
    const mail = {
      kind: "mail",
      server: `smtp://127.0.0.1:${port}`,
      from: "holdfast@example.com",
      recipients: ["a@example.com", "b@example.com"],
      user: "holdfast",
    } as const;
    const passwordFile = fileWith("pw", "pw");
    const entry = {
      entry: "writes-stopped",
      url: "http://10.1.0.7:7070/manual/guide/pages.html#writes-stopped",
    };
    assert.deepEqual(
      await send({ ...mail, passwordFile }, { ...notice, acknowledge: links, manual: [entry] }),
      {
        kind: "sent",
      },
    );
    assert.match(mails[0] ?? "", /^Subject: shop: writes to <orders> are not served\r$/m);
    assert.match(mails[0] ?? "", /^References: <alarm-1\.shop@holdfast\.invalid>\r$/m);
    assert.match(mails[0] ?? "", /the agent of eu-west is silent/);
    const unfolded = (mails[0] ?? "").replaceAll("=\r\n", "");
    for (const { region, url } of links) assert.ok(unfolded.includes(`${region}: ${url}`), unfolded);
    assert.ok(unfolded.includes(`  ${entry.url}`) && unfolded.includes(`"${entry.url}">`), unfolded);
    const refused = await send({ ...mail, passwordFile: fileWith("wrong", "wrong") });
    assert.match(refused.kind === "failed" ? refused.because : "", /wrong password/);
  } finally {
    await new Promise<void>((resolve) => server.close(() => resolve()));
  }
});

/** A mail server with a distribution's defaults: no login, and STARTTLS with a self-signed certificate. */
async function relay(refusals: readonly string[]) {
  const [left, mails, greetings] = [[...refusals], [] as string[], [] as string[]];
  const server = new SMTPServer({
    authOptional: true,
    onRcptTo: ({ address }, _session, done) => {
      const at = left.indexOf(address);
      if (at < 0) return done();
      left.splice(at, 1);
      done(Object.assign(new Error(`${address}: greylisted, try again later`), { responseCode: 450 }));
    },
    onData: (stream, { envelope, secure, hostNameAppearsAs }, done) => {
      greetings.push(hostNameAppearsAs);
      const to = envelope.rcptTo.map(({ address }) => address).join();
      stream.resume().once("end", () => {
        mails.push(`${secure ? "encrypted" : "plain"} to ${to}`);
        done();
      });
    },
  });
  const port = await freePort();
  await new Promise<void>((resolve) => server.listen(port, "127.0.0.1", resolve));
  const close = () => new Promise<void>((resolve) => server.close(() => resolve()));
  return { url: `smtp://127.0.0.1:${port}`, mails, greetings, [Symbol.asyncDispose]: close };
}

test("a host with a short name greets a mail server with its address", async (t) => {
  await using server = await relay([]);
  const addresses = [
    { family: "IPv4", address: "127.0.0.1", internal: true },
    { family: "IPv4", address: "10.1.0.5", internal: false },
  ];
  t.mock.method(os, "networkInterfaces", () => ({ eth0: addresses }));
  const hostname = t.mock.method(os, "hostname");
  t.after(() => {
    t.mock.restoreAll();
    syncBuiltinESMExports();
  });
  for (const name of ["db1", "localhost.localdomain", "db1.example.com"]) {
    hostname.mock.mockImplementation(() => name);
    syncBuiltinESMExports();
    await send({ kind: "mail", server: server.url, from: "a@example.com", recipients: ["b@example.com"] });
  }
  assert.deepEqual(server.greetings, ["[10.1.0.5]", "[10.1.0.5]", "db1.example.com"]);
});

test("a temporarily refused recipient gets the mail later, and the others only once", async () => {
  await using server = await relay(["b@example.com", "b@example.com"]);
  const recipients = ["a@example.com", "On call <b@example.com>"];
  // A name may look like an address.
  const from = "holdfast@db-1.example.com <holdfast@example.com>";
  const opened = openChannel({ kind: "mail", server: server.url, from, recipients });
  assert.ok(opened.kind === "messenger");
  const outcomes: SendOutcome[] = [];
  for (let tries = 0; tries < 3; tries++) outcomes.push(await opened.messenger.send(notice, never));
  assert.match(
    outcomes[0]?.kind === "failed" ? outcomes[0].because : "",
    /: b@example\.com: .*: greylisted.*; the other recipients received the mail$/,
  );
  assert.deepEqual(
    outcomes.map((outcome) => (outcome.kind === "sent" ? "sent" : outcome.isPartly)),
    [true, true, "sent"],
  );
  assert.deepEqual(server.mails, ["encrypted to a@example.com", "encrypted to b@example.com"]);
});

test("Alertmanager accepts conditions, and drops them when they resolve", { timeout: 180_000 }, async () => {
  const port = await freePort();
  const url = `http://127.0.0.1:${port}`;
  const config = fileWith("alertmanager.yml", "route: {receiver: nobody}\nreceivers: [{name: nobody}]");
  const manager = spawn(
    "prometheus-alertmanager",
    [
      `--config.file=${config}`,
      `--storage.path=${join(folder, "data")}`,
      `--web.listen-address=127.0.0.1:${port}`,
      "--cluster.listen-address=",
    ],
    { stdio: "ignore" },
  );
  const ended = once(manager, "exit");
  try {
    const opened = openChannel({ kind: "alertmanager", url });
    assert.ok(opened.kind === "alerts");
    const at = Date.now();
    const about = { topology: "shop", servedBy: "eu-central serves", link: notice.link, at };
    const alert = {
      key: "writes-stopped/orders",
      urgency: "page",
      text: "writes stop",
      advice: "start the agents",
      since: at - 5000,
    } as const;
    const post = (until: number | null) => opened.sink.post([{ ...alert, until }], about, never);
    for (let tries = 0; (await post(null)).kind === "failed" && tries < 200; tries++) await pause(200);
    const active = async () =>
      (await (await fetch(`${url}/api/v2/alerts?active=true`)).json()) as readonly {
        readonly labels: Readonly<Record<string, string>>;
      }[];
    const expected = {
      alertname: "HoldfastWritesStopped",
      subject: "orders",
      severity: "critical",
      topology: "shop",
    };
    let seen = await active();
    for (let tries = 0; seen.length === 0 && tries < 50; tries++) {
      await pause(100);
      seen = await active();
    }
    assert.deepEqual({ ...seen[0]?.labels }, expected);
    assert.deepEqual(await post(at), { kind: "sent" });
    for (let tries = 0; seen.length > 0 && tries < 50; tries++) {
      await pause(100);
      seen = await active();
    }
    assert.deepEqual(seen, []);
  } finally {
    manager.kill("SIGTERM");
    await ended;
  }
});
