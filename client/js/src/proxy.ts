/**
 * @internal Binds the methods and getters that a class declares to one of its objects, so that they also work through a
 * Proxy, such as Vue's reactive state. They would otherwise receive the Proxy as `this`, which has no private fields.
 */
export function bindMembers(object: object, declared: object): void {
  // The object's prototype also has the overrides of a subclass.
  const prototype = Object.getPrototypeOf(object) as Record<PropertyKey, (...args: unknown[]) => unknown>;
  for (const name of Reflect.ownKeys(declared).filter((name) => name !== "constructor")) {
    const isGetter = "get" in Object.getOwnPropertyDescriptor(declared, name)!;
    const get = () => Reflect.get(prototype, name, object) as unknown;
    const value = (...args: unknown[]) => prototype[name]!.apply(object, args);
    Object.defineProperty(object, name, isGetter ? { get, configurable: true } : { value, configurable: true, writable: true });
  }
}
