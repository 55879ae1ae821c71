/** Register of all error codes: meaning, whether a retry can help, and what to do. */

export interface ErrorMeaning {
  /** What happened, in one sentence. */
  readonly means: string;
  /** Whether the same call may succeed later without an operator's help. */
  readonly retryable: boolean;
  /** What an operator can do. */
  readonly advice: string;
}

/** Mirrored by `docs/reference/errors.md`; `test/core/model/error-code.test.ts` compares register, docs and source both ways. */
export const errorCodes = {
  HOLDFAST_ADDRESS_UNUSABLE: {
    means: "A process cannot listen on its address.",
    retryable: false,
    advice: "Stop the process that uses the address, or choose another address in the topology.",
  },
  HOLDFAST_AGENT_ANSWER: {
    means: "The response did not come from an agent, or came from an agent of another version.",
    retryable: false,
    advice: "Check the address, and that both sides run the same version.",
  },
  HOLDFAST_AGENT_UNREACHABLE: {
    means: "The agent did not respond in time.",
    retryable: true,
    advice:
      "Check that the agent runs and that its address is reachable from here, or ask the agent of another region.",
  },
  HOLDFAST_ANSWER_UNREADABLE: {
    means: "The service's response is not valid HTTP, so the edge cannot forward it.",
    retryable: false,
    advice:
      "The detail of the response, and the event `answer-unreadable` in the edge's log, say what is wrong with it. Fix it in the service, or give the endpoint the right port and scheme.",
  },
  HOLDFAST_ARCHIVE_DAMAGED: {
    means: "An object of the archive is missing, truncated or altered.",
    retryable: false,
    advice:
      "Restore from another archive destination, or to a point in time that does not need the object. Keep the damaged one until you know the cause.",
  },
  HOLDFAST_ARCHIVE_KEY: {
    means:
      "An object of the archive is encrypted, and no secret key in `keyFile` on this host can decrypt it.",
    retryable: false,
    advice:
      "Add the secret key that was in use at that time to `keyFile`, on a line of its own. An older recovery kit may have it.",
  },
  HOLDFAST_ARCHIVE_PLACE: {
    means: "An archive destination does not respond, or refuses the request.",
    retryable: true,
    advice:
      "Correct what the message names: the disk, the network, the bucket, or the permissions of its credentials.",
  },
  HOLDFAST_BACKUP_NOT_FOUND: {
    means: "No backup has this name, or there are no backups.",
    retryable: false,
    advice: 'Run "holdfast backup list" to see the backups and the directory that they are in.',
  },
  HOLDFAST_BACKUP_NOT_TAKEN: {
    means: "The backup failed; its partial files are removed.",
    retryable: true,
    advice: "Check the link, the disk or the member that the message names, and take the backup again.",
  },
  HOLDFAST_BACKUP_NO_ROOM: {
    means: "The disk has too little free space for the backup or its test; partial files are removed.",
    retryable: false,
    advice:
      "Free space, or choose a directory on another disk. For base backups on one host, keep fewer with --keep.",
  },
  HOLDFAST_BACKUP_NO_SOURCE: {
    means: "There is no member to back up: neither the primary nor a standby that streams from it responded.",
    retryable: true,
    advice:
      "Run the command on the host of a member, check that the members run, and use the same secrets as the agents.",
  },
  HOLDFAST_BACKUP_UNTESTED: {
    means: "The restore test could not run, so the state of the backup is unknown.",
    retryable: false,
    advice: "Correct what the message names, and run the test again.",
  },
  HOLDFAST_BAD_REQUEST: {
    means: "The edge cannot read the request as HTTP.",
    retryable: false,
    advice: "Correct the client; the detail says what is wrong with the request.",
  },
  HOLDFAST_BODY_TOO_LARGE: {
    means: "The request body is larger than the service accepts.",
    retryable: false,
    advice: "Send a smaller body, or raise `requestMaxBytes` of the service.",
  },
  HOLDFAST_CALL_LOOP: {
    means: "A request has passed through ten services, so they probably call each other in a loop.",
    retryable: false,
    advice:
      "The response lists the services. Check the host and path of their calls: a proxy that keeps `Host` calls itself.",
  },
  HOLDFAST_CERTIFICATE_REFUSED: {
    means: "The other process responds, but its certificate was rejected.",
    retryable: false,
    advice:
      'The process is running: "holdfast security tls" shows which certificate has expired or belongs to another process. Processes renew their certificates automatically, and log why a renewal fails.',
  },
  HOLDFAST_DEADLINE: {
    means:
      "The service's deadline passed, including waiting time and retries. The request is safe to repeat.",
    retryable: true,
    advice:
      "Send the request again. If it keeps failing, compare the deadline with the response time plus the time that edges hold requests.",
  },
  HOLDFAST_DEGRADED: {
    means: "The service's current degradation level turns requests of this class off.",
    retryable: true,
    advice: 'Try again later. "holdfast status" shows who set the level, why, and until when.',
  },
  HOLDFAST_DRAIN_REFUSED: {
    means: "The region cannot be drained or undrained as requested. Nothing was changed.",
    retryable: false,
    advice: 'The message names the reason. "holdfast status" shows which regions are drained, and by whom.',
  },
  HOLDFAST_DRILL_REFUSED: {
    means: "A live drill cannot start or stop now. No fault was injected.",
    retryable: false,
    advice: 'The message names the reason. "holdfast status" shows missing redundancy and running changes.',
  },
  HOLDFAST_EDGE_ANSWER: {
    means:
      "The response on the edge's admin address did not come from an edge, or came from an edge of another version.",
    retryable: false,
    advice: "Check the admin address in the topology, and that both sides run the same version.",
  },
  HOLDFAST_EDGE_CERTIFICATE: {
    means:
      "A new certificate of the edge, or its key, cannot be used, or the CA did not issue one. The edge keeps serving the old certificate.",
    retryable: true,
    advice:
      "Do what the message says before the old certificate expires: put a certificate and its matching key in the configured files, or let the CA reach the edge.",
  },
  HOLDFAST_EDGE_CONFIG: {
    means: "The edge's configuration is missing, or a value in it is not valid.",
    retryable: false,
    advice: "Correct the value that the message names.",
  },
  HOLDFAST_EDGE_READING: {
    means:
      "The thread that reads big routing tables in an edge exited. The edge reads them in its main thread instead.",
    retryable: true,
    advice:
      "Nothing is lost: the next big table starts a new thread. If it happens again, check the free memory of the machine.",
  },
  HOLDFAST_EDGE_UNAUTHORIZED: {
    means: "The edge rejected the admin token.",
    retryable: false,
    advice: "Use the same token file for the agent and the edge.",
  },
  HOLDFAST_EDGE_UNREACHABLE: {
    means:
      "The edge did not respond to its agent in time. It keeps serving with the routing table that it has.",
    retryable: true,
    advice: "Check that the edge runs, and that its agent can reach its admin address.",
  },
  HOLDFAST_EDGE_WORKER: {
    means:
      "One of the edge's worker processes exited, hung, or did not apply a routing table in time. A new process replaces it.",
    retryable: true,
    advice:
      "If it happens again, read the log lines before it, and check the free memory and CPU of the machine.",
  },
  HOLDFAST_FENCER_ALREADY_RUNNING: {
    means: "Another fencer already uses this socket; a member has only one fencer.",
    retryable: false,
    advice: "Leave it running, or stop the process that the message names before you start another.",
  },
  HOLDFAST_FENCER_CONFIG_INVALID: {
    means: "The fencer's configuration file is missing, is not JSON, or contains a value that is not valid.",
    retryable: false,
    advice: "Correct the value that the message names.",
  },
  HOLDFAST_FENCER_MEMORY_UNUSABLE: {
    means: "The fencer's state file cannot be opened or written.",
    retryable: false,
    advice:
      "Check the directory, its owner and the free space. Do not promote the member until the fencer runs.",
  },
  HOLDFAST_FENCER_UNREACHABLE: {
    means: "The member's fencer did not respond in time, so it may or may not have received the keepalive.",
    retryable: true,
    advice:
      "Check that the fencer runs and listens on the socket that the message names; start it again if not.",
  },
  HOLDFAST_FILE_UNREADABLE: {
    means: "Holdfast cannot read one of its own files.",
    retryable: false,
    advice: "Check the owner and mode of the file, and the disk.",
  },
  HOLDFAST_FILE_UNWRITABLE: {
    means: "Holdfast cannot replace one of its own files; the file keeps its old content.",
    retryable: true,
    advice: "Check the free space, the owner of the directory, and the disk.",
  },
  HOLDFAST_HAPROXY_REPLY: {
    means:
      "HAProxy gave an unexpected response on its runtime socket, so it may or may not have applied the change.",
    retryable: false,
    advice: "Check HAProxy's version, and that it runs with the configuration that Holdfast wrote.",
  },
  HOLDFAST_HAPROXY_UNREACHABLE: {
    means:
      "HAProxy did not respond on its runtime socket in time. It keeps serving with the routing table that it has.",
    retryable: true,
    advice: "Check that HAProxy runs, and that the agent has permission to open its socket.",
  },
  HOLDFAST_HOLD_ENDED: {
    means:
      "No primary, or no endpoint with free capacity, became available within the longest time that the edge holds a request. The edge also sends this at once if its queue is full, or the service is known to be down.",
    retryable: true,
    advice: "Send the request again after Retry-After; the service never received it.",
  },
  HOLDFAST_IDEMPOTENCY_IN_FLIGHT: {
    means: "A request with this `Idempotency-Key` is still running.",
    retryable: true,
    advice: "Send the same request again after `Retry-After`.",
  },
  HOLDFAST_IDEMPOTENCY_KEY_MALFORMED: {
    means: "The `Idempotency-Key` is not 1 to 255 visible ASCII characters.",
    retryable: false,
    advice: "Correct the client, for instance by using a UUID.",
  },
  HOLDFAST_IDEMPOTENCY_KEY_MISSING: {
    means: "The service requires an `Idempotency-Key` for this request.",
    retryable: false,
    advice: "Make the client send a key, and the same key with every retry.",
  },
  HOLDFAST_IDEMPOTENCY_KEY_REUSED: {
    means: "This `Idempotency-Key` was already used for a different request.",
    retryable: false,
    advice: "Correct the client: each new request needs a new key.",
  },
  HOLDFAST_INTERNAL_ONLY: {
    means:
      "The service is internal, and the connection came from outside `internalNetworks` or through a load balancer.",
    retryable: false,
    advice: "Connect directly to an edge from an internal network, or mark the route as `public`.",
  },
  HOLDFAST_INVITER_UNKNOWN: {
    means: "The host that responded is not the one that made the invitation.",
    retryable: false,
    advice:
      "Check that the address in the message is that of your host and that nothing in between intercepts the connection, and create a new invitation there.",
  },
  HOLDFAST_JURISDICTION_GONE: {
    means: "Every region that may serve this request is drained, forbidden, fenced or down.",
    retryable: true,
    advice: "Restore one of the regions that the response names; no other region may serve this request.",
  },
  HOLDFAST_JURISDICTION_NONE: {
    means:
      "The service's sovereignty rules allow no region for this request, or they refuse requests that match no rule.",
    retryable: false,
    advice:
      "Check which rules in `sovereignty.requests` of the service match the request's header, host, path and network.",
  },
  HOLDFAST_KEY_INVALID: {
    means: "A file or text that should contain an Ed25519 key does not contain one.",
    retryable: false,
    advice:
      "Put a valid Ed25519 key in the file. If you remove the file, Holdfast creates a new key, which every edge then needs.",
  },
  HOLDFAST_LISTEN: {
    means: "An edge cannot listen on an address of the topology.",
    retryable: false,
    advice: "Stop the process that uses the address, or give the edge another address.",
  },
  HOLDFAST_MESSAGE_NOT_TAKEN: {
    means: "The receiver of a notifier did not accept the notification.",
    retryable: true,
    advice:
      "The error message includes the receiver's response. Check address, login and secret in the topology, and whether this region reaches it; behind a proxy the agent needs HTTPS_PROXY.",
  },
  HOLDFAST_METHOD: {
    means: "The edge does not support this HTTP method.",
    retryable: false,
    advice: "Use another method; the edge never forwards CONNECT and TRACE.",
  },
  HOLDFAST_NO_TABLE: {
    means: "The edge has no routing table yet, neither from its agent nor on its disk.",
    retryable: true,
    advice:
      "Wait 5 s for the agent to send one. If none arrives, check that the agent of the region runs, and read its log.",
  },
  HOLDFAST_OFF: {
    means: "The service is switched off on purpose.",
    retryable: true,
    advice: "The routing table contains the reason. Only an operator can switch the service on again.",
  },
  HOLDFAST_OPTIONAL_CALL: {
    means:
      "The called service is down, hung or without a primary, and the edge does not hold an optional call.",
    retryable: true,
    advice: "Continue without the result. `holdfast status` shows what is wrong with the called service.",
  },
  HOLDFAST_OUTCOME_UNKNOWN: {
    means:
      "The connection to the service broke after the request was sent, so the service may have executed it.",
    retryable: false,
    advice:
      "Check the result before you send the request again. With an Idempotency-Key it is safe to repeat.",
  },
  HOLDFAST_PEER_ANSWER: {
    means: "Another region's agent sent an invalid response. It does not count towards a lease extension.",
    retryable: false,
    advice: "Check that all agents use the same token and version.",
  },
  HOLDFAST_PEER_UNREACHABLE: {
    means: "Another region's agent did not respond in time. It does not count towards a lease extension.",
    retryable: true,
    advice: "Check the link between the two regions.",
  },
  HOLDFAST_PG_DISK: {
    means:
      "The member's disk reports I/O errors, or is not mounted. Until it works again, Holdfast neither starts PostgreSQL on it nor copies data to it.",
    retryable: true,
    advice:
      "Mount, repair or replace the disk. The agent tries the member again as soon as the disk accepts writes, after longer pauses each time it fails; restart the agent to try at once.",
  },
  HOLDFAST_PG_DIVERGED: {
    means: "The member has writes that its new primary does not have.",
    retryable: true,
    advice:
      "No action is needed. Holdfast saves and lists these writes, then rewinds the member or copies the primary again.",
  },
  HOLDFAST_PG_EPOCH: {
    means: "The request names an older epoch than the one stored on the member's disk.",
    retryable: false,
    advice:
      "No action is needed if an outdated request arrived late. If you restored the control store from a snapshot, see docs/guide/troubleshooting.md#diagnose-a-blocked-failover.",
  },
  HOLDFAST_PG_FOLDER: {
    means: "The member's data directory cannot be used.",
    retryable: false,
    advice: "Correct the path, owner or mode that the message names.",
  },
  HOLDFAST_PG_FOREIGN_DATA: {
    means:
      "The data directory belongs to another topology, data store or member, or contains files that Holdfast did not create. Holdfast changed nothing in it.",
    retryable: false,
    advice:
      'Set the member\'s dataDir to an empty or new directory. To take over a PostgreSQL cluster that runs there, before the data store has a primary, run "holdfast adopt DATA-STORE". If you do not need the files, move them away by hand.',
  },
  HOLDFAST_PG_NOT_FOUND: {
    means: "No supported version of PostgreSQL is installed.",
    retryable: false,
    advice: "Install PostgreSQL, or set HOLDFAST_PG_BIN to the directory of its programs.",
  },
  HOLDFAST_PG_SEED: {
    means: "Cloning the primary did not complete.",
    retryable: true,
    advice: "Check the link and the free space. Holdfast retries the clone automatically.",
  },
  HOLDFAST_PG_SETTING: {
    means: "A PostgreSQL setting conflicts with what Holdfast needs, or PostgreSQL rejects it.",
    retryable: false,
    advice:
      "Correct or remove the setting that the message names; it is in spec.settings of the data store, or in --pg-setting of the agent.",
  },
  HOLDFAST_PG_START: {
    means: "PostgreSQL did not start.",
    retryable: true,
    advice: "Read the end of its log, which the message quotes.",
  },
  HOLDFAST_PG_STATE: {
    means: "The member is not in the right state for this operation.",
    retryable: true,
    advice:
      "After a command, do what the message says. In an agent's log, no action is needed: the agent inspects the member again and chooses the next step.",
  },
  HOLDFAST_PG_TOOL: {
    means: "A PostgreSQL program failed or is missing.",
    retryable: true,
    advice: "Read its output in the message. Without pg_rewind a member needs a full copy of the primary.",
  },
  HOLDFAST_PG_UPSTREAM: {
    means: "The standby cannot reach its primary, or a different server responds at that address.",
    retryable: true,
    advice: "Check the link between the members; standbys connect directly, not through the gate.",
  },
  HOLDFAST_PG_USER: {
    means: "PostgreSQL refuses to run as this user.",
    retryable: false,
    advice: "Start the agent as a user other than root, or set --pg-user to a user that it can switch to.",
  },
  HOLDFAST_PROCESS_NOT_STARTED: {
    means: "A child process exited, or was not ready in time. None of its processes is left running.",
    retryable: true,
    advice: "Read the end of its log, which the message quotes.",
  },
  HOLDFAST_READ_ONLY: {
    means: "The service is currently read-only.",
    retryable: true,
    advice: "Send the request again after Retry-After. Reads still work.",
  },
  HOLDFAST_REQUEST_CONFLICT: {
    means: "A rule, another request or a concurrent change prevents this request. Nothing was changed.",
    retryable: false,
    advice:
      'Check "holdfast status". If it is still what you want, fix what the message names, and try again.',
  },
  HOLDFAST_REQUEST_FAILED: {
    means: "The agent failed while it handled the request, so the outcome is unknown.",
    retryable: true,
    advice: 'Check "holdfast status" before you send it again. The agent\'s log contains the reason.',
  },
  HOLDFAST_REQUEST_FORBIDDEN: {
    means: "A rule does not allow this user to do this. The detail names the rule.",
    retryable: false,
    advice: 'Ask a user who has the permission. "holdfast auth users list" shows who has which role.',
  },
  HOLDFAST_REQUEST_INVALID: {
    means: "The API does not accept this request.",
    retryable: false,
    advice: "Correct what the detail names. GET /v1/openapi.json describes all requests.",
  },
  HOLDFAST_REQUEST_NEEDS_SECOND: {
    means: "This action needs two users. Nothing was changed yet.",
    retryable: false,
    advice:
      'Ask a second user to run the "holdfast auth confirm" command in the detail. "holdfast status" shows pending actions.',
  },
  HOLDFAST_REQUEST_NO_KEY: {
    means: "This agent runs on a witness, which lacks the key that the request needs.",
    retryable: false,
    advice: "Send the request to the agent of a database host, or open the console there.",
  },
  HOLDFAST_REQUEST_OUTCOME_UNKNOWN: {
    means: "The control store did not confirm the request, so agents may or may not carry it out.",
    retryable: false,
    advice:
      'Check "holdfast status" before you send it again. With the same `Idempotency-Key`, agents carry a request out only once.',
  },
  HOLDFAST_REQUEST_PROCESS: {
    means: "The calling process has no certificate that this agent trusts.",
    retryable: false,
    advice:
      'Run the command on a host that has the secrets directory, with --token-file in it, or with the token of an account. Elsewhere, first copy trust/authority.pem of that directory to ~/.config/holdfast/trust/ (XDG_CONFIG_HOME replaces ~/.config). "holdfast security tls" shows the certificates.',
  },
  HOLDFAST_REQUEST_TOO_LARGE: {
    means: "The request body is too large for this API.",
    retryable: false,
    advice: "Send a smaller body.",
  },
  HOLDFAST_REQUEST_UNAUTHENTICATED: {
    means: "The request has no valid token.",
    retryable: false,
    advice:
      'Log in with "holdfast auth login", or name a valid token file with --token-file. On an agent\'s host, that is "token" in its secrets directory; if no admin is left, run "holdfast auth break-glass" there. "holdfast auth logout" removes a saved login that is no longer valid.',
  },
  HOLDFAST_REQUEST_UNAVAILABLE: {
    means: "The agent cannot do this now.",
    retryable: true,
    advice: "Wait and try again. The detail says what the agent waits for.",
  },
  HOLDFAST_REQUEST_UNKNOWN: {
    means: "This path or id does not exist.",
    retryable: false,
    advice: "Check the id. GET /v1/openapi.json lists all paths.",
  },
  HOLDFAST_RESTORE_FAILED: {
    means: "PostgreSQL could not recover the data of an archive.",
    retryable: false,
    advice:
      "The message has PostgreSQL's own reason. Restore from another archive destination, or to another point in time.",
  },
  HOLDFAST_RESTORE_IMPOSSIBLE: {
    means: "The data cannot be restored to that point in time, or not into that directory.",
    retryable: false,
    advice: 'The data store was not changed. "holdfast status" shows the restorable time range.',
  },
  HOLDFAST_SECRET_INVALID: {
    means: "A file in the secrets directory has invalid content. Error messages never show that content.",
    retryable: false,
    advice: "Correct the file where the message says. It must be the same in all regions.",
  },
  HOLDFAST_SHED: {
    means:
      "The service is at its capacity, and the edge serves only more important requests, or those that it can serve in time.",
    retryable: true,
    advice:
      "Send the request again after Retry-After. If it keeps failing, check the capacity of the service.",
  },
  HOLDFAST_STATIC: {
    means: "The service currently serves only a fixed page.",
    retryable: true,
    advice: "Send the request again after Retry-After.",
  },
  HOLDFAST_STORE_CLOSED: {
    means: "This process has closed the control store.",
    retryable: false,
    advice: "No action is needed: the agent is stopping.",
  },
  HOLDFAST_STORE_CORRUPT: {
    means: "The control store's file is damaged.",
    retryable: false,
    advice:
      "Move the file away and restore a copy, or start with an empty store: members keep their epochs on their own disks.",
  },
  HOLDFAST_STORE_DENIED: {
    means: "This process has no permission to open the control store.",
    retryable: false,
    advice:
      "Correct what the message names: certificates or login of etcd, or owner and mode of the embedded store's file and its directory.",
  },
  HOLDFAST_STORE_FAILED: {
    means: "The control store failed with an unexpected error.",
    retryable: true,
    advice: "Read the cause. Holdfast opens the store again on its own.",
  },
  HOLDFAST_STORE_FULL: {
    means: "The control store is full.",
    retryable: true,
    advice: "Free space on its disk, or compact it. Reads still work.",
  },
  HOLDFAST_STORE_MOVED: {
    means: "The topology's records were moved to another control store, or a move is not finished.",
    retryable: false,
    advice:
      'Name the new store in the topology. If the move was interrupted, run the same "holdfast server store migrate" again to finish it.',
  },
  HOLDFAST_STORE_MOVE_FAILED: {
    means:
      "A move to another control store stopped, because another process writes to one of the stores, or a store lost a write.",
    retryable: false,
    advice:
      'Nothing is lost. Stop the other process, then run "holdfast server store migrate" again, or undo the move with --undo.',
  },
  HOLDFAST_STORE_MOVE_UNKNOWN: {
    means: "A move to another control store stopped at a write with an unknown outcome. Nothing is lost.",
    retryable: true,
    advice:
      'Run "holdfast server store migrate" again when both stores respond; it continues where it stopped.',
  },
  HOLDFAST_STORE_OTHER_SCHEMA: {
    means: "The control store was written by another version, or the file is not a control store.",
    retryable: false,
    advice: "Run the version that wrote it, or choose another path.",
  },
  HOLDFAST_STORE_OTHER_TOPOLOGY: {
    means: "The control store belongs to another topology.",
    retryable: false,
    advice: "Correct the path: each topology needs its own control store.",
  },
  HOLDFAST_STORE_OVERLOADED: {
    means: "Too many calls to the control store are waiting.",
    retryable: true,
    advice: "No action is needed if this is brief. If it persists, find out why the store responds slowly.",
  },
  HOLDFAST_STORE_READ_ONLY: {
    means: "The control store can be read but not written.",
    retryable: true,
    advice: "Check whether its disk was remounted read-only after an error.",
  },
  HOLDFAST_STORE_REFUSED: {
    means: "A key or value exceeds the limits of the control store.",
    retryable: false,
    advice: "This is a bug: report it with the message.",
  },
  HOLDFAST_STORE_TIMEOUT: {
    means: "The control store did not respond in time, so a write may or may not have happened.",
    retryable: true,
    advice:
      "Check the store and the link to it. While it has no quorum, no failover is possible, and primaries may stop accepting writes.",
  },
  HOLDFAST_STORE_UNREACHABLE: {
    means: "The control store cannot be reached.",
    retryable: true,
    advice: "Check its endpoints, or the directory of its file. Edges keep routing traffic as before.",
  },
  HOLDFAST_TRANSACTION_CONFLICT: {
    means: "PostgreSQL rolled the request's transaction back because of a deadlock or serialization failure.",
    retryable: true,
    advice:
      "Send the same request again. If it happens often, make the service take its locks in a fixed order.",
  },
  HOLDFAST_UNKNOWN_SERVICE: {
    means: "No service in the routing table has this host name.",
    retryable: false,
    advice: "Check the Host header, and the hosts of the services in the topology.",
  },
  HOLDFAST_UPGRADE_REFUSED: {
    means: "This step of a major upgrade of PostgreSQL cannot start now. Nothing was changed.",
    retryable: false,
    advice:
      "The message names the reason. See docs/guide/upgrades.md#upgrade-postgresql-to-a-new-major-version.",
  },
  HOLDFAST_VERSION_SKIPPED: {
    means: "An upgraded agent found a running agent from before the previous release.",
    retryable: false,
    advice:
      "Stop Holdfast on every host, upgrade them all, and start them again. Or upgrade one release at a time.",
  },
  HOLDFAST_WORK_TOO_LONG: {
    means: "The service stopped working on the request before its commit, so nothing was committed.",
    retryable: true,
    advice: "Find out what the service waits for, such as a lock, or raise `workWithinMs`.",
  },
  HOLDFAST_WRITER_CHANGING: {
    means:
      "The service cannot commit, because the primary is changing. The detail says whether this request may have been executed.",
    retryable: true,
    advice: "Send the same request again with the same `Idempotency-Key`. Edges do this on their own.",
  },
} as const satisfies Readonly<Record<string, ErrorMeaning>>;

export type ErrorCode = keyof typeof errorCodes;

/** Error that adapters reject with. The message names the failed operation, its object and the next step. */
export class HoldfastError extends Error {
  override readonly name = "HoldfastError";
  readonly code: ErrorCode;
  readonly retryable: boolean;

  constructor(code: ErrorCode, message: string, cause?: unknown) {
    super(message, cause === undefined ? {} : { cause });
    this.code = code;
    this.retryable = errorCodes[code].retryable;
  }
}

/** The message of whatever was thrown. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
