/** One host's StatefulSet and its only pod, through the Kubernetes API with the service account of this pod. */
import { isIPv6 } from "node:net";
import { readTextFile } from "../../host/files/text-file.ts";

interface Metadata {
  readonly uid: string;
  readonly generation: number;
  readonly deletionTimestamp?: string;
  readonly labels?: Readonly<Record<string, string>>;
  readonly managedFields?: readonly { readonly manager: string }[];
}

interface SetObject {
  readonly metadata: Metadata;
  readonly spec: { readonly template: { readonly metadata: Metadata } };
  readonly status: {
    readonly observedGeneration?: number;
    readonly currentRevision?: string;
    readonly updateRevision?: string;
  };
}

interface ContainerStatus {
  readonly name: string;
  readonly containerID?: string;
  readonly state: { readonly waiting?: { readonly reason?: string; readonly message?: string } };
}

interface PodObject {
  readonly metadata: Metadata;
  readonly status: {
    readonly conditions?: readonly {
      readonly type: string;
      readonly status: string;
      readonly message?: string;
    }[];
    readonly initContainerStatuses?: readonly ContainerStatus[];
    readonly containerStatuses?: readonly ContainerStatus[];
  };
}

export interface SetState {
  readonly host: string;
  /** The revision of the pod template; null until Kubernetes has processed the last change. */
  readonly revision: string | null;
  /** Whether the template is the first one, or a pod has become ready with it. */
  readonly isRolledOut: boolean;
  readonly pod: {
    readonly uid: string;
    readonly revision: string;
    readonly isStopping: boolean;
    /** Whether any container has run, and may have changed the volumes. */
    readonly hasStarted: boolean;
    readonly isReady: boolean;
    /** Why it is not ready, in the words of Kubernetes. */
    readonly problem: string;
  } | null;
}

export interface StatefulSet {
  read(): Promise<SetState>;
  /** While it is held, Kubernetes leaves the pod alone, and recreates it from the last template that became ready. */
  setHeld(isHeld: boolean): Promise<void>;
  deletePod(uid: string): Promise<void>;
}

const account = "/var/run/secrets/kubernetes.io/serviceaccount";
const manager = "holdfast-upgrade";

export function statefulSet(name: string): StatefulSet {
  const namespace = readTextFile(`${account}/namespace`);
  const setPath = `apis/apps/v1/namespaces/${namespace}/statefulsets/${name}`;
  const podPath = `api/v1/namespaces/${namespace}/pods/${name}-0`;
  const patch = (...steps: readonly object[]) =>
    call<SetObject>("PATCH", `${setPath}?fieldManager=${manager}`, steps);
  return {
    async read() {
      const { metadata, spec, status } = await call<SetObject>("GET", setPath);
      const pod = await call<PodObject>("GET", podPath).catch(nullIfGone);
      return {
        host: spec.template.metadata.labels?.["holdfast/host"] ?? "",
        revision: status.observedGeneration === metadata.generation ? (status.updateRevision ?? null) : null,
        isRolledOut: status.currentRevision === status.updateRevision,
        pod: pod && describePod(pod),
      };
    },
    async setHeld(isHeld) {
      const partition = "/spec/updateStrategy/rollingUpdate/partition";
      const { metadata } = await patch({ op: "add", path: partition, value: Number(isHeld) });
      // As the field's owner, this job would make a later server-side apply fail with a conflict.
      const index = metadata.managedFields?.findIndex((entry) => entry.manager === manager) ?? -1;
      const path = `/metadata/managedFields/${index}`;
      if (index >= 0)
        await patch({ op: "test", path: `${path}/manager`, value: manager }, { op: "remove", path });
    },
    async deletePod(uid) {
      await call("DELETE", podPath, { preconditions: { uid } }).catch(nullIfGone);
    },
  };
}

function describePod({ metadata, status }: PodObject): SetState["pod"] {
  const { conditions = [], initContainerStatuses = [], containerStatuses = [] } = status;
  const containers = [...initContainerStatuses, ...containerStatuses];
  const problems = [
    ...containers.map(({ name, state }) => state.waiting?.message && `${name}: ${state.waiting.message}`),
    ...conditions.map(({ message }) => message),
  ];
  return {
    uid: metadata.uid,
    revision: metadata.labels?.["controller-revision-hash"] ?? "",
    isStopping: metadata.deletionTimestamp !== undefined,
    hasStarted: containers.some(({ containerID }) => containerID),
    isReady: conditions.some((one) => one.type === "Ready" && one.status === "True"),
    problem: problems.find(Boolean) ?? "its pod is starting",
  };
}

function nullIfGone(error: Error): null {
  if (error.cause === 404 || error.cause === 409) return null;
  throw error;
}

/** An error's `cause` is the HTTP status. */
async function call<T>(method: string, path: string, body?: object): Promise<T> {
  const { KUBERNETES_SERVICE_HOST: host = "", KUBERNETES_SERVICE_PORT: port } = process.env;
  const response = await fetch(`https://${isIPv6(host) ? `[${host}]` : host}:${port}/${path}`, {
    method,
    headers: {
      authorization: `Bearer ${readTextFile(`${account}/token`)}`,
      "content-type": method === "PATCH" ? "application/json-patch+json" : "application/json",
    },
    body: body ? JSON.stringify(body) : null,
    signal: AbortSignal.timeout(15_000),
  });
  if (!response.ok)
    throw new Error(`${method} ${path}: ${await response.text()}`, { cause: response.status });
  return (await response.json()) as T;
}
