/** Reduces a primary's replication connections to one per standby. */
import type { MemberName } from "../../../core/model/id.ts";
import type { ReplicaInspection } from "../../../core/model/inspection.ts";

/**
 * Keeps the connection that has flushed the most, and among equals one that confirms positions and streams. A warm connection has
 * the standby's name too, and so has one that a partition left open.
 */
export function onePerMember(connections: readonly ReplicaInspection[]): readonly ReplicaInspection[] {
  const best = new Map<MemberName, ReplicaInspection>();
  for (const connection of connections) {
    const other = best.get(connection.member);
    if (!other || 0 < compare(connection, other)) best.set(connection.member, connection);
  }
  return [...best.values()];
}

function compare(a: ReplicaInspection, b: ReplicaInspection): number {
  return (
    a.flushed - b.flushed ||
    Number(!a.isMute) - Number(!b.isMute) ||
    Number(a.streaming) - Number(b.streaming)
  );
}
