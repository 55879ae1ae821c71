/** The safeguards that a run disables, to show that the remaining ones uphold the guarantees alone. */

export interface Ablation {
  readonly fencer: boolean;
  readonly gate: boolean;
  readonly seal: boolean;
  readonly synchronousSet: boolean;
}

export const nothingAblated: Ablation = { fencer: false, gate: false, seal: false, synchronousSet: false };
