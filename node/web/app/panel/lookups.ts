/**
 * The options of a lookup that nothing pushes. An agent switches between their chats and other windows all the time, so
 * neither repeats it for five minutes.
 */
export const LOOKUP = { staleTime: 300_000, gcTime: 300_000, refetchOnWindowFocus: false };
