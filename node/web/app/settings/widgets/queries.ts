import { useQuery } from "@tanstack/react-query";
import { api, getSession, keys, unwrap } from "@/data";

export type WidgetCode = typeof import("../../../widget/preview");

/** The widget is a separate bundle, which the server provides at this URL. */
const PREVIEW_URL = "/web/preview.js";

/** Loads the code that customers run. */
export const useWidgetCode = () =>
  useQuery({
    queryKey: ["widget-code"],
    queryFn: (): Promise<WidgetCode> => import(/* @vite-ignore */ PREVIEW_URL),
    staleTime: Number.POSITIVE_INFINITY,
    structuralSharing: false,
  });

/** Returns the team that a saved widget shows. */
export const useTeam = (widget: string | undefined) =>
  useQuery({
    queryKey: [...keys.settings, "widget-team", widget],
    queryFn: () => {
      const path = { tenant: getSession().tenant, widget: widget ?? "" };
      return unwrap(api.GET("/v1/widgets/{tenant}/{widget}", { params: { path } }));
    },
    enabled: Boolean(widget),
  }).data?.team;

/** Returns whether the workspace's channels allow callbacks and emailed transcripts. */
export const useChatOptions = () =>
  useQuery({ queryKey: ["chat-options"], queryFn: () => unwrap(api.GET("/v1/me/chat-options")), staleTime: 0 }).data;
