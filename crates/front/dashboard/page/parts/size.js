// The size of an element, for what is drawn to fit it.

import { useLayoutEffect, useState } from "../vendor/preact.js";

export function useSize(element) {
  const [size, setSize] = useState({ width: 320, height: 320 });
  useLayoutEffect(() => {
    const measure = () => setSize({ width: element.current.clientWidth, height: element.current.clientHeight });
    const observer = new ResizeObserver(measure);
    observer.observe(element.current);
    measure();
    return () => observer.disconnect();
  }, []);
  return size;
}
