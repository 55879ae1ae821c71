/**
 * What is wrong now, as one agent sees it: the list that the console shows, and that messages to people are made of.
 *
 * CONDITION-1. The same fault has the same key for as long as it lasts, whichever agent sees it.
 */

import { bySeverity, type Diagnostic, diagnostic } from "../model/diagnostic.ts";
import type { StatusView } from "../model/status.ts";
import { ofArchives, ofMember, ofStore, ofWalCopy } from "./conditions/data.ts";
import { ofPeople, ofTrust } from "./conditions/people.ts";
import { ofControl, ofRegions } from "./conditions/regions.ts";
import { ofClientCertificates, ofDependencies, ofJourneys, ofServices } from "./conditions/services.ts";
import { ofTraffic } from "./conditions/traffic.ts";

export function conditionsOf(view: StatusView): readonly Diagnostic[] {
  return bySeverity([
    ...view.dataStores.flatMap((store) => [
      ...ofStore(store, view),
      ...store.members.flatMap((member) => ofMember(member, store, view)),
      ...ofWalCopy(store, view),
    ]),
    ...ofServices(view),
    ...ofTraffic(view),
    ...ofJourneys(view),
    ...ofClientCertificates(view),
    ...ofDependencies(view),
    ...ofArchives(view),
    ...ofRegions(view),
    ...ofControl(view),
    ...ofPeople(view),
    ...ofTrust(view),
    ...ofHosts(view),
  ]);
}

function ofHosts({ hostChecks = [] }: StatusView): readonly Diagnostic[] {
  return hostChecks
    .flatMap(({ problems }) => problems)
    .map(({ code, subject, severity, text, advice }) => diagnostic(code, subject, severity, text, advice));
}
