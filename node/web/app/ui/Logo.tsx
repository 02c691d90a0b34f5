/** The kaiwa mark: the corner brackets that enclose speech in Japanese. */
export function Logo({ size = 28 }: { size?: number }) {
  return (
    <svg role="img" aria-label="kaiwa" viewBox="0 0 32 32" width={size} height={size}>
      <path
        d="M10 0h12a10 10 0 0 1 10 10v12a10 10 0 0 1-10 10H2a2 2 0 0 1-2-2V10A10 10 0 0 1 10 0"
        fill="var(--accent-solid)"
      />
      <path
        d="M16 9h-6v9m6 5h6v-9"
        fill="none"
        stroke="var(--on-solid)"
        strokeWidth="3"
        strokeLinecap="round"
        strokeLinejoin="round"
      />
    </svg>
  );
}
