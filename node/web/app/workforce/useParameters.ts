import { useNavigate } from "@tanstack/react-router";
import { usePageLocation } from "@/forms";

/** Returns the page's URL parameters, and a function that changes some of them. `undefined` removes one. */
export function useParameters() {
  const { base, search } = usePageLocation();
  const navigate = useNavigate();
  function change(changes: Record<string, string | undefined>) {
    const next = new URLSearchParams(search);
    for (const [name, value] of Object.entries(changes)) {
      if (value === undefined) next.delete(name);
      else next.set(name, value);
    }
    void navigate({ href: `${base}?${next}`, replace: true });
  }
  return [search, change] as const;
}
