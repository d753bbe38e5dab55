// Code generated from client/js by "make js". DO NOT EDIT.
"use client";var n=Object.defineProperty;var r=(e,t)=>n(e,"name",{value:t,configurable:!0});import{useMemo as a,useSyncExternalStore as l}from"react";var S=Object.freeze({records:new Map,synced:!1,error:void 0,lastError:void 0}),i=r(()=>S,"getServerSnapshot");function b(e,t={}){if(typeof e?.tableStore!="function")throw new TypeError('useTable requi\
res a stream, such as felix.stream("prices")');let o=e.tableStore(t),s=a(()=>o,[o.id]);return l(s.subscribe,s.getSnapshot,i)}r(b,"useTable");export{b as useTable};
