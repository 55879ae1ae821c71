/** Reports the progress of a long copy from time to time. */
import { describeSize } from "../../../core/model/primitives/describe.ts";

/** Reports progress such as `40 % of 30 MiB`, at most once every `stepPercent`. */
export function progressReporter(
  stepPercent: number,
  report: (text: string) => void,
): (doneBytes: number, totalBytes: number) => void {
  let next = 0;
  return (doneBytes, totalBytes) => {
    const percent = totalBytes === 0 ? 0 : Math.min(100, Math.floor((100 * doneBytes) / totalBytes));
    if (percent < next) return;
    next = percent + stepPercent;
    report(`${percent} % of ${describeSize(totalBytes)}`);
  };
}
