/**
 * Aliases for identifiers, so that a signature shows what each string or number means.
 *
 * The names of regions and hosts have a tag that exists only for the compiler. It accepts a plain string as either, but not one as the
 * other. Some stored and released fields are called `region` although they hold a host: their type says so.
 */

/** A region of the topology, such as `eu-west`. */
export type RegionName = string & { readonly nameOf?: "region" };
/** A host with an agent, such as `west-a`; unique within the topology. A region that lists no hosts is one host with the region's name. */
export type HostName = string & { readonly nameOf?: "host" };
/** The host of a region that lists none. */
export const soleHostOf = (region: RegionName): HostName => region as string;

/** A data store of the topology, such as `orders-db`. */
export type StoreName = string;
/** A member of a data store, such as `pg-west`; unique within the topology. */
export type MemberName = string;
/** A service of the topology, such as `orders`. */
export type ServiceName = string;
/** An edge of the topology, such as `edge-west`. */
export type EdgeName = string;

/** A notification of the topology, such as `on-call`. */
export type NotifierName = string;

/**
 * Identifies a member's data directory. `initdb` and a base backup create a new incarnation; a rewind keeps it. A rebuilt
 * member has its old name but a new incarnation, so it is not mistaken for the data that it once had.
 */
export type Incarnation = string;

/** A primary's term: 1, 2, 3, ... It only increases (SAFE-3), and serves as the fencing token. */
export type Epoch = number;

/** The version of a routing table or topology. No receiver accepts a lower one (TABLE-1). */
export type Generation = number;

/** Revision of the control store at which a record was last written: 1 or more; 0 means "does not exist". */
export type Revision = number;

/** RECOVERY-4. A failover every five seconds needs two months for this many. It also advances a DNS serial by less than 2^31 (RFC 1982). */
export const epochsPerRecovery = 1_000_000;

export const recoveriesBefore = (epoch: Epoch) => Math.floor(epoch / epochsPerRecovery);
