import { useMutation } from "@tanstack/react-query";
import { useEffect, useRef } from "react";
import { errorMessage } from "@/data";
import { toast } from "@/ui";

/**
 * Runs a dialog's request, and closes the dialog unless that fails or returns `false`. If the dialog is already closed, a
 * failure becomes a toast.
 */
export function useSubmission<Input = void>(submit: (input: Input) => unknown, onClose: () => void) {
  const isOpen = useRef(false);
  useEffect(() => {
    isOpen.current = true;
    return () => {
      isOpen.current = false;
    };
  }, []);
  return useMutation({
    mutationFn: async (input: Input) => submit(input),
    onSuccess: (result) => result !== false && isOpen.current && onClose(),
    onError: (error) => isOpen.current || toast.error(errorMessage(error)),
  });
}
