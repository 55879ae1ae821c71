/**
 * Maps compliance articles to the records that address them. The summaries are ours: only the original texts
 * are authoritative.
 */
import type { EvidenceItem } from "./evidence.ts";

export interface Article {
  readonly of: string;
  readonly asks: string;
  readonly kinds: readonly EvidenceItem["kind"][];
  /** What an auditor should check in those records. */
  readonly see: string;
}

const tests = ["drill", "switchover", "plan"] as const;

export const articles: readonly Article[] = [
  {
    of: "DORA, Regulation (EU) 2022/2554, article 11(6)",
    asks: "continuity and recovery plans are tested at least yearly, and after major changes",
    kinds: tests,
    see: "dates, versions",
  },
  {
    of: "DORA, article 12",
    asks: "backups are tested regularly by restoring them",
    kinds: ["restore"],
    see: "what was restored, and what was found",
  },
  {
    of: "DORA, article 13(2)",
    asks: "each major disruption is reviewed for its causes, the speed of the response, and improvements",
    kinds: ["incident"],
    see: "steps, findings",
  },
  {
    of: "DORA, article 17(2)",
    asks: "every incident is recorded and followed up",
    kinds: ["incident"],
    see: "reason, findings and their resolution",
  },
  {
    of: "Delegated Regulation (EU) 2024/1774, articles 25 and 26",
    asks: "tests cover severe but plausible scenarios, and switch over to the redundant capacity; results are documented, and shortcomings addressed",
    kinds: tests,
    see: "scenario, measured times, findings",
  },
  {
    of: "SOC 2, CC7.4 and CC7.5",
    asks: "operators respond to incidents by a procedure, and recover from them",
    kinds: ["incident", "plan"],
    see: "participants, steps, outcome",
  },
  {
    of: "SOC 2, A1.3",
    asks: "recovery is tested against likely scenarios, and backups are checked for integrity",
    kinds: [...tests, "restore"],
    see: "objectives and what was measured",
  },
  {
    of: "ISO 22301:2019, 8.5",
    asks: "exercises follow a programme, and each one ends with a report",
    kinds: tests,
    see: "dates, scenario, outcome",
  },
  {
    of: "ISO 22301:2019, 10.1",
    asks: "what did not work is corrected, and the correction is checked",
    kinds: ["incident", "drill"],
    see: "findings with owner and resolution",
  },
];
