/** Finds the settings with which a restored copy loads the same extensions as the members of its data store. */
import type { DataStore } from "../../../core/model/topology.ts";
import type { Binaries } from "../server/process/binaries.ts";
import type { Settings } from "../server/settings/settings.ts";
import { mergeUserSettings, missingLibraries } from "../server/settings/user-settings.ts";
import { readAdoptedSettings } from "../server/storage/adopted-settings.ts";

/**
 * An extension may write WAL that only its preloaded library can replay. The settings come from the topology and from an adopted member
 * on this host, never from the restored files. Libraries that are not installed are left out, because most recoveries need none.
 */
export function extensionSettings(store: DataStore, binaries: Binaries): Settings {
  const adopted = store.members.map(({ dataDir }) => adoptedSettingsIn(dataDir)).find(Boolean);
  const all: Settings = { ...adopted, ...mergeUserSettings(store, {}) };
  const libraries = (all.shared_preload_libraries ?? "").split(",");
  return {
    ...Object.fromEntries(Object.entries(all).filter(([name]) => name.includes("."))),
    shared_preload_libraries: libraries
      .filter((name) => missingLibraries(binaries, name).length === 0)
      .join(),
  };
}

function adoptedSettingsIn(dataDir: string): Settings | undefined {
  try {
    return readAdoptedSettings(dataDir)?.settings;
  } catch {
    // A member with an unreadable disk must not prevent a restore.
    return undefined;
  }
}
