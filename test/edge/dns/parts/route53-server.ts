/**
 * A fake of Route 53, following its API reference: a change batch is atomic, a DELETE must match the existing
 * record set, a CREATE requires that none exists, a request has at most 1,000 values, and listings are
 * paginated and ordered by reversed labels.
 */
import { type ProviderServer, type Received, type Reply, startProvider } from "./provider-server.ts";

export const route53Credentials = `[other]
aws_access_key_id = AKIDOTHER
aws_secret_access_key = other

[default]
aws_access_key_id = AKIDEXAMPLE
aws_secret_access_key = a-secret-of-tests
`;

interface RecordSet {
  readonly name: string;
  readonly type: string;
  readonly ttl: string;
  readonly values: readonly string[];
  readonly isAlias?: boolean;
}

/** As the API reference counts them: those of an UPSERT twice. */
const valuesMax = 1000;
const charactersMax = 32_000;

export function startRoute53(
  zoneId: string,
  first: readonly RecordSet[],
  perPage = 3,
): Promise<ProviderServer> {
  let sets = first;
  const path = `/2013-04-01/hostedzone/${zoneId}/rrset`;
  const records = () =>
    sets.flatMap((set) => set.values.map((value) => `${set.name} ${set.type} ${value}`)).sort();
  const steps = [records()];

  const answer = ({ method, url, authorization, body }: Received): Reply => {
    const isSigned =
      /^AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE\/\d{8}\/us-east-1\/route53\/aws4_request, SignedHeaders=content-type;host;x-amz-date, Signature=[0-9a-f]{64}$/;
    if (!isSigned.test(authorization))
      return refusal(403, "InvalidClientTokenId", "The security token included in the request is invalid.");
    if (method === "GET" && url.pathname === path)
      return { status: 200, body: listing(sets, url.searchParams, perPage) };
    if (method !== "POST" || url.pathname !== `${path}/`)
      return refusal(404, "NoSuchHostedZone", `No hosted zone found with ID: ${zoneId}`);
    const values = all(body, "Change").flatMap((change) => {
      const own = all(change, "Value");
      return one(change, "Action") === "UPSERT" ? [...own, ...own] : own;
    });
    if (valuesMax < values.length || charactersMax < values.join("").length)
      return refusal(400, "InvalidChangeBatch", "[Number of records limit of 1000 exceeded.]");
    let next = sets;
    for (const change of all(body, "Change")) {
      const set = {
        name: one(change, "Name").replace(/\.$/, ""),
        type: one(change, "Type"),
        ttl: one(change, "TTL"),
      };
      const wanted = { ...set, values: all(change, "Value") };
      const action = one(change, "Action");
      const there = next.find(({ name, type }) => name === set.name && type === set.type);
      const what = `resource record set [name='${set.name}.', type='${set.type}']`;
      if (action === "CREATE" && there)
        return refusal(400, "InvalidChangeBatch", `[Tried to create ${what} but it already exists]`);
      if (action === "DELETE" && !there)
        return refusal(400, "InvalidChangeBatch", `[Tried to delete ${what} but it was not found]`);
      if (action === "DELETE" && there && !isSame(there, wanted))
        return refusal(
          400,
          "InvalidChangeBatch",
          `[Tried to delete ${what} but the values provided do not match the current values]`,
        );
      next = [...next.filter((each) => each !== there), ...(action === "DELETE" ? [] : [wanted])];
    }
    sets = next;
    steps.push(records());
    const info = "<ChangeInfo><Id>/change/C1</Id><Status>PENDING</Status></ChangeInfo>";
    return {
      status: 200,
      body: `<ChangeResourceRecordSetsResponse>${info}</ChangeResourceRecordSetsResponse>`,
    };
  };
  return startProvider({ answer, records, steps });
}

function listing(sets: readonly RecordSet[], asked: URLSearchParams, perPage: number): string {
  const keyOf = (name: string, type: string) =>
    `${name.replace(/\.$/, "").split(".").reverse().join(".")}. ${type}`;
  const from = keyOf((asked.get("name") ?? "").replaceAll("\\052", "*"), asked.get("type") ?? "");
  const rest = sets
    .map((set) => ({ set, key: keyOf(set.name, set.type) }))
    .filter(({ key }) => from <= key)
    .sort((a, b) => (a.key < b.key ? -1 : 1))
    .map(({ set }) => set);
  const next = rest[perPage];
  const written = (name: string) => `${name.replaceAll("*", "\\052")}.`;
  const found = rest.slice(0, perPage).map(({ name, type, ttl, values, isAlias }) => {
    const data = values.map((value) => `<ResourceRecord><Value>${value}</Value></ResourceRecord>`).join("");
    const content = isAlias
      ? "<AliasTarget><HostedZoneId>Z2</HostedZoneId><DNSName>lb.example.net.</DNSName></AliasTarget>"
      : `<TTL>${ttl}</TTL><ResourceRecords>${data}</ResourceRecords>`;
    return `<ResourceRecordSet><Name>${written(name)}</Name><Type>${type}</Type>${content}</ResourceRecordSet>`;
  });
  const more = next
    ? `<IsTruncated>true</IsTruncated><NextRecordName>${written(next.name)}</NextRecordName><NextRecordType>${next.type}</NextRecordType>`
    : "<IsTruncated>false</IsTruncated>";
  return `<?xml version="1.0"?>\n<ListResourceRecordSetsResponse><ResourceRecordSets>${found.join("")}</ResourceRecordSets>${more}<MaxItems>${perPage}</MaxItems></ListResourceRecordSetsResponse>`;
}

function isSame(there: RecordSet, { ttl, values }: RecordSet): boolean {
  return there.ttl === ttl && [...there.values].sort().join() === [...values].sort().join();
}

function refusal(status: number, code: string, message: string): Reply {
  const error = `<Error><Type>Sender</Type><Code>${code}</Code><Message>${message}</Message></Error>`;
  return {
    status,
    body: `<?xml version="1.0"?>\n<ErrorResponse>${error}<RequestId>1</RequestId></ErrorResponse>`,
  };
}

function one(xml: string, name: string): string {
  return all(xml, name)[0] ?? "";
}

function all(xml: string, name: string): readonly string[] {
  return Array.from(xml.matchAll(new RegExp(`<${name}>(.*?)</${name}>`, "gs")), ([, inside = ""]) => inside);
}
