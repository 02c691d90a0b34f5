import { type LucideIcon, Settings } from "lucide-react";
import { createContext, use } from "react";

export interface PageLocation {
  /** The path of the page, such as `/settings/queues`. */
  base: string;
  /** The decoded path segments after `base`. */
  segments: string[];
  search: URLSearchParams;
  title: string;
  description?: string;
  icon: LucideIcon;
}

export const PageContext = createContext<PageLocation>({
  base: "",
  segments: [],
  search: new URLSearchParams(),
  title: "",
  icon: Settings,
});

/** Returns the current row of the page table, and the part of the URL that belongs to it. */
export const usePageLocation = () => use(PageContext);

/** Returns the URL of a resource's editor. The name is a parameter, because it may be `new` or contain slashes. */
export const editPath = (base: string, name: string) => `${base}/edit?${new URLSearchParams({ name })}`;
