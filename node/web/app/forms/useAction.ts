import { errorMessage, getSession } from "@/data";
import { toast } from "@/ui";
import { refreshSettings } from "./resources";
import { type Confirmation, useConfirm } from "./useConfirm";

/** Returns the request options for a route under `/v1/admin/tenants/{tenant}`, given its other path parameters. */
export function inWorkspace<Path extends object = object>(path?: Path) {
  return { params: { path: { ...(path as Path), tenant: getSession().tenant } } };
}

/** Returns a dialog to render, and a function that makes a change outside a form and reports its outcome. */
export function useAction() {
  const [dialog, ask] = useConfirm();
  async function run(change: () => Promise<unknown>, options: { question?: Confirmation; done?: string } = {}) {
    if (options.question && !(await ask(options.question))) return;
    try {
      await change();
      await refreshSettings();
      if (options.done) toast.success(options.done);
    } catch (error) {
      toast.error(errorMessage(error));
    }
  }
  return [dialog, run] as const;
}
