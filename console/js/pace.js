// When work happens: not too often, not in a hidden tab, and not after its page was left.

/** Resolves after `ms`. */
export const sleep = (ms) => new Promise((done) => setTimeout(done, ms));

/** Resolves when the tab is visible. */
export async function visible() {
  while (document.hidden) {
    await new Promise((done) => document.addEventListener("visibilitychange", done, { once: true }));
  }
}

/**
 * Returns a function that asks for `work`. Requests during the work or the pause after it become one. The pause lasts
 * `ms` (a number or a function), and longer after slow work. Work that could not reach the node is repeated.
 */
export function paced(signal, ms, work) {
  let [isWanted, isBusy] = [false, false];
  return async () => {
    isWanted = true;
    if (isBusy) return;
    isBusy = true;
    while (isWanted) {
      await visible();
      if (signal.aborted) return;
      isWanted = false;
      const start = performance.now();
      let pause = typeof ms === "function" ? ms() : ms;
      try {
        await work();
      } catch (error) {
        if (error.isTemporary) [isWanted, pause] = [true, Math.max(pause, 1000)];
        else if (!signal.aborted) reportError(error);
      }
      await sleep(Math.max(pause, Math.min(3 * (performance.now() - start), 3000)));
    }
    isBusy = false;
  };
}

/** Does `work` now and every `ms`. Returns a function that asks for it sooner. */
export function poll(signal, ms, work) {
  const ask = paced(signal, 200, work);
  if (signal.aborted) return ask;
  const timer = setInterval(ask, ms);
  signal.addEventListener("abort", () => clearInterval(timer));
  ask();
  return ask;
}
