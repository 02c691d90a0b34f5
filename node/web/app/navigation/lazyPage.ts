import { type ComponentType, createElement, use } from "react";

/**
 * Returns a route component that loads the export `name` on demand. It replaces TanStack's `lazyRouteComponent`, which
 * reloads the page when an import fails: that would drop a call, or lose the application if its node is down.
 * Unlike `React.lazy`, it does not suspend once `preload` has finished.
 */
export function lazyPage<Module, Name extends keyof Module>(load: () => Promise<Module>, name: Name) {
  type Props = Module[Name] extends ComponentType<infer Own> ? Own & object : never;
  let Loaded: ComponentType<Props> | undefined;
  let loading: Promise<ComponentType<Props>> | undefined;
  function start() {
    loading ??= load().then((module) => {
      Loaded = module[name] as ComponentType<Props>;
      return Loaded;
    });
    return loading;
  }
  // biome-ignore lint/correctness/noComponentHookFactories: called once per route, when its module loads.
  function LazyPage(props: Props) {
    const Page = Loaded ?? use(start());
    return createElement(Page, props);
  }
  // A failure is thrown again while rendering, where the route's error page shows it.
  LazyPage.preload = async () => {
    await Promise.allSettled([start()]);
  };
  LazyPage.displayName = String(name);
  return LazyPage;
}

/**
 * Loads components at the user's first input, so that they delay neither the first paint nor the first click. Returns a
 * function that cancels this.
 */
export function preloadOnInput(...components: { preload: () => Promise<void> }[]): () => void {
  const controller = new AbortController();
  const preload = () => {
    controller.abort();
    for (const component of components) void component.preload();
  };
  for (const type of ["pointermove", "pointerdown", "keydown"])
    addEventListener(type, preload, { capture: true, signal: controller.signal });
  return () => controller.abort();
}
