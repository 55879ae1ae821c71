/** A bucket without `credentialsFile`. Every source is a loopback mock, and the instance metadata service is disabled throughout. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { beforeEach, test } from "node:test";
import { BucketObjects } from "../../../src/adapters/objects/bucket.ts";
import { type Reply, s3Error, startFakeS3 } from "./fake-s3.ts";

const signal = new AbortController().signal;
const inAnHour = () => new Date(Date.now() + 3_600_000).toISOString();

beforeEach(() => {
  for (const name of Object.keys(process.env)) if (/^AWS_|_proxy$/i.test(name)) delete process.env[name];
  process.env.AWS_EC2_METADATA_DISABLED = "true";
  process.env.AWS_CONFIG_FILE = "/dev/null";
  process.env.AWS_SHARED_CREDENTIALS_FILE = "/dev/null";
});

/** `issue`: the mock of the credential source, at `/issue`. `used`: key id and session token of each request to the bucket. */
async function bucketWithoutFile(issue: () => Reply = () => [404, ""], expired = "") {
  const used: string[] = [];
  const s3 = await startFakeS3({
    intercept: ({ url = "", headers }) => {
      if (url.startsWith("/issue")) return issue();
      const id = /Credential=(\w+)/.exec(headers.authorization ?? "")?.[1];
      used.push(`${id} ${headers["x-amz-security-token"]}`);
      return id === expired ? s3Error(400, "ExpiredToken") : undefined;
    },
  });
  const { credentialsFile: _, ...bucket } = s3.bucket;
  return { ...s3, used, place: new BucketObjects(bucket, "db"), issuer: `${bucket.endpoint}/issue` };
}

test("with a credentials file the AWS SDK is not loaded", async () => {
  using s3 = await startFakeS3();
  await new BucketObjects(s3.bucket, "db").list("", signal);
  const loaded = Object.keys(createRequire(import.meta.url).cache);
  assert.deepEqual(
    loaded.filter((path) => path.includes("@aws-sdk")),
    [],
  );
});

test("without any credentials nothing is sent, and credentials that appear later are used", async () => {
  using s3 = await bucketWithoutFile();
  await assert.rejects(s3.place.list("", signal), {
    code: "HOLDFAST_ARCHIVE_PLACE",
    message: /credentialsFile/,
  });
  assert.deepEqual(s3.used, []);
  Object.assign(process.env, {
    AWS_ACCESS_KEY_ID: "ENV",
    AWS_SECRET_ACCESS_KEY: "s",
    AWS_SESSION_TOKEN: "t",
  });
  await s3.place.list("", signal);
  assert.deepEqual(s3.used, ["ENV t"]);
});

test("credentials of a container role are cached, and fetched again when the bucket calls them expired", async () => {
  let issued = 0;
  const issue = (): Reply => {
    const key = { AccessKeyId: `ROLE${++issued}`, SecretAccessKey: "s", Token: "t", Expiration: inAnHour() };
    return [200, JSON.stringify(key)];
  };
  using s3 = await bucketWithoutFile(issue, "ROLE1");
  process.env.AWS_CONTAINER_CREDENTIALS_FULL_URI = s3.issuer;
  await s3.place.list("", signal);
  await s3.place.list("", signal);
  assert.deepEqual(s3.used, ["ROLE1 t", "ROLE2 t", "ROLE2 t"]);
});

test("a web identity token is exchanged at STS", async () => {
  const key = `<AccessKeyId>WEB</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken><Expiration>${inAnHour()}</Expiration>`;
  const result = `<AssumeRoleWithWebIdentityResult><Credentials>${key}</Credentials></AssumeRoleWithWebIdentityResult>`;
  using s3 = await bucketWithoutFile(() => [
    200,
    `<AssumeRoleWithWebIdentityResponse>${result}</AssumeRoleWithWebIdentityResponse>`,
  ]);
  const tokenFile = join(s3.folder, "token");
  writeFileSync(tokenFile, "a.web.token");
  process.env.AWS_WEB_IDENTITY_TOKEN_FILE = tokenFile;
  process.env.AWS_ROLE_ARN = "arn:aws:iam::123456789012:role/archive";
  process.env.AWS_ENDPOINT_URL_STS = s3.issuer;
  await s3.place.list("", signal);
  assert.deepEqual(s3.used, ["WEB t"]);
});
