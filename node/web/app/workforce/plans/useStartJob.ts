import { useMutation } from "@tanstack/react-query";
import { errorMessage } from "@/data";
import { toast } from "@/ui";
import { useParameters } from "../useParameters";
import { startJob } from "./queries";

/** Returns the props of a button that computes a new version of the page's plan, which the page then shows. */
export function useStartJob(request: () => Parameters<typeof startJob>[0], isBusy: boolean) {
  const [, change] = useParameters();
  const { mutate, isPending } = useMutation({
    mutationFn: () => startJob(request()),
    onError: (error) => toast.error(errorMessage(error)),
  });
  function onPress() {
    change({ plan: undefined });
    mutate();
  }
  return { onPress, isPending: isPending || isBusy };
}
