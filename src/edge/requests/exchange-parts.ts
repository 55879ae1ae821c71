/** The state of one exchange that its dispatch and its delivery share. */
import type { ExchangeScope } from "./exchange-context.ts";
import type { Measurement } from "./measurement.ts";
import type { OutgoingRequest } from "./outgoing-request.ts";
import type { ReadAfterWrite } from "./own-writes.ts";
import type { RequestAccounting } from "./request-accounting.ts";
import type { Tries } from "./tries.ts";
import type { UserRegion } from "./user-region.ts";

export interface ExchangeParts {
  readonly scope: ExchangeScope;
  readonly accounting: RequestAccounting;
  readonly outgoing: OutgoingRequest;
  readonly tries: Tries;
  readonly user: UserRegion;
  readonly measurement: Measurement;
  readonly afterWrite: ReadAfterWrite | null;
}
