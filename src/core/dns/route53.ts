/**
 * Amazon Route 53, API version 2013-04-01.
 *
 * A change batch is atomic, and a DELETE must match the current record. Deleting the old version marker
 * therefore rejects a stale writer.
 */
import { elementsIn, fieldIn } from "../model/primitives/xml.ts";
import {
  isBelow,
  type Listing,
  type ProviderApi,
  type ProviderExchange,
  type ProviderRecord,
  pagesMax,
  tooLong,
} from "./provider-api.ts";

const version = "2013-04-01";
/** The limits per request, minus a reserve for the version marker. An UPSERT counts twice. */
const [valuesMax, charactersMax] = [990, 31_000];

export function route53(zoneId: string): ProviderApi {
  const path = `/${version}/hostedzone/${zoneId}/rrset`;
  return {
    title: `Route 53 ${zoneId}`,
    leastTtlSeconds: 0,
    list: (domain) => list(path, domain),
    shareOf: ({ addresses, before }) => {
      const texts = addresses.length > 0 ? [...addresses, ...addresses] : before.map(({ text }) => text);
      return Math.max(texts.length / valuesMax, texts.join("").length / charactersMax);
    },
    write: (mark, sets) => {
      const changes = [
        ...(mark.before.length > 0 ? [deletion(mark.before)] : []),
        change("CREATE", { ...mark, type: "TXT", texts: [mark.text] }),
        ...sets.map((set) =>
          set.addresses.length > 0
            ? change("UPSERT", { ...set, texts: set.addresses })
            : deletion(set.before),
        ),
      ];
      const batch = `<ChangeBatch><Changes>${changes.join("")}</Changes></ChangeBatch>`;
      const xmlns = `https://route53.amazonaws.com/doc/${version}/`;
      return {
        method: "POST",
        path: `${path}/`,
        body: `<?xml version="1.0" encoding="UTF-8"?>\n<ChangeResourceRecordSetsRequest xmlns="${xmlns}">${batch}</ChangeResourceRecordSetsRequest>`,
      };
    },
    refusalIn: ({ status, body }) => (status === 200 ? "" : messageIn(status, body)),
  };
}

/** Route 53 lists records in name order, with a domain before its subdomains, starting at the requested name. */
function* list(path: string, domain: string): ProviderExchange<Listing> {
  const records: ProviderRecord[] = [];
  let from = `name=${encodeURIComponent(domain)}`;
  for (let page = 0; page < pagesMax; page++) {
    const { status, body } = yield { method: "GET", path: `${path}?${from}`, body: "" };
    if (status !== 200) return { kind: "failed", because: messageIn(status, body) };
    const found = elementsIn(body, "ResourceRecordSet").flatMap(recordsIn);
    const inDomain = found.filter(({ name }) => isBelow(name, domain));
    records.push(...inDomain);
    const isLast = fieldIn(body, "IsTruncated") !== "true" || inDomain.length < found.length;
    if (isLast) return { kind: "found", records };
    from = [
      ["name", fieldIn(body, "NextRecordName")],
      ["type", fieldIn(body, "NextRecordType")],
      ["identifier", fieldIn(body, "NextRecordIdentifier")],
    ]
      .filter(([, value]) => value !== "")
      .map(([key, value = ""]) => `${key}=${encodeURIComponent(value)}`)
      .join("&");
  }
  return tooLong;
}

function recordsIn(set: string): readonly ProviderRecord[] {
  const texts = elementsIn(set, "ResourceRecord").map((record) => fieldIn(record, "Value"));
  const isSpecial = /<(AliasTarget|SetIdentifier)>/.test(set);
  return (texts.length > 0 ? texts : [""]).map((text) => ({
    name: nameIn(fieldIn(set, "Name")),
    type: fieldIn(set, "Type"),
    ttlSeconds: Number(fieldIn(set, "TTL")),
    text,
    id: "",
    isSpecial,
    isProxied: false,
  }));
}

/** Route 53 escapes special characters in octal: `\052` is `*`. */
function nameIn(text: string): string {
  return text
    .replace(/\\(\d{3})/g, (_, code: string) => String.fromCharCode(Number.parseInt(code, 8)))
    .replace(/\.$/, "");
}

interface WrittenSet {
  readonly name: string;
  readonly type: string;
  readonly ttlSeconds: number;
  readonly texts: readonly string[];
}

/** Addresses, markers and managed names contain no character that needs XML escaping. */
function change(action: string, { name, type, ttlSeconds, texts }: WrittenSet): string {
  const records = texts.map((text) => `<ResourceRecord><Value>${text}</Value></ResourceRecord>`).join("");
  const set = `<Name>${name}.</Name><Type>${type}</Type><TTL>${ttlSeconds}</TTL><ResourceRecords>${records}</ResourceRecords>`;
  return `<Change><Action>${action}</Action><ResourceRecordSet>${set}</ResourceRecordSet></Change>`;
}

function deletion(records: readonly ProviderRecord[]): string {
  const [first] = records as readonly [ProviderRecord];
  return change("DELETE", { ...first, texts: records.map(({ text }) => text) });
}

function messageIn(status: number, body: string): string {
  const code = fieldIn(body, "Code");
  const message = fieldIn(body, "Message");
  return `${code || `status ${status}`}${message && `: ${message}`}`;
}
