// Code generated from client/js by "make js". DO NOT EDIT.
/*! This module includes the library jose.

The MIT License (MIT)

Copyright (c) 2018 Filip Skokan

Permission is hereby granted, free of charge, to any person obtaining a copy
of this software and associated documentation files (the "Software"), to deal
in the Software without restriction, including without limitation the rights
to use, copy, modify, merge, publish, distribute, sublicense, and/or sell
copies of the Software, and to permit persons to whom the Software is
furnished to do so, subject to the following conditions:

The above copyright notice and this permission notice shall be included in all
copies or substantial portions of the Software.

THE SOFTWARE IS PROVIDED "AS IS", WITHOUT WARRANTY OF ANY KIND, EXPRESS OR
IMPLIED, INCLUDING BUT NOT LIMITED TO THE WARRANTIES OF MERCHANTABILITY,
FITNESS FOR A PARTICULAR PURPOSE AND NONINFRINGEMENT. IN NO EVENT SHALL THE
AUTHORS OR COPYRIGHT HOLDERS BE LIABLE FOR ANY CLAIM, DAMAGES OR OTHER
LIABILITY, WHETHER IN AN ACTION OF CONTRACT, TORT OR OTHERWISE, ARISING FROM,
OUT OF OR IN CONNECTION WITH THE SOFTWARE OR THE USE OR OTHER DEALINGS IN THE
SOFTWARE.
*/
var Me=Object.defineProperty;var o=(t,e)=>Me(t,"name",{value:e,configurable:!0});var ht=(t,e)=>{for(var r in e)Me(t,r,{get:e[r],enumerable:!0})};var A=new TextEncoder,F=new TextDecoder,J=new TextDecoder("utf-8",{fatal:!0}),Qt=2**32;function V(...t){let e=t.reduce((i,{length:s})=>i+s,0),r=new Uint8Array(e),n=0;for(let i of t)r.set(i,n),n+=i.length;
return r}o(V,"concat");var wt=/[^\x00-\x7f]/;function g(t){if(typeof t=="string"&&t.length>=128){if(wt.test(t))throw new TypeError("non-ASCII string encountered in encode()");return A.encode(t)}let e=new Uint8Array(t.length);
for(let r=0;r<t.length;r++){let n=t.charCodeAt(r);if(n>127)throw new TypeError("non-ASCII string encountered in encode()");e[r]=n}return e}o(g,"encode");function ge(t,e=!1){if(Uint8Array.prototype.toBase64)
return t.toBase64({alphabet:e?"base64url":"base64",omitPadding:e});let r=32768,n=[];for(let s=0;s<t.length;s+=r)n.push(String.fromCharCode.apply(null,t.subarray(s,s+r)));let i=btoa(n.join(""));return e?
i.replace(/=/g,"").replace(/\+/g,"-").replace(/\//g,"_"):i}o(ge,"encodeBase64");function z(t,e=!1){if(Uint8Array.fromBase64)return Uint8Array.fromBase64(t,{alphabet:e?"base64url":"base64"});if(e){if(t.
includes("+")||t.includes("/"))throw new TypeError("Invalid base64url");t=t.replace(/-/g,"+").replace(/_/g,"/")}let r=atob(t),n=new Uint8Array(r.length);for(let i=0;i<r.length;i++)n[i]=r.charCodeAt(i);
return n}o(z,"decodeBase64");var C=class extends Error{static{o(this,"JOSEError")}static code="ERR_JOSE_GENERIC";code="ERR_JOSE_GENERIC";constructor(e,r){super(e,r),this.name=this.constructor.name,Error.captureStackTrace?.(this,this.
constructor)}};var Y=class extends C{static{o(this,"JOSEAlgNotAllowed")}static code="ERR_JOSE_ALG_NOT_ALLOWED";code="ERR_JOSE_ALG_NOT_ALLOWED"},m=class extends C{static{o(this,"JOSENotSupported")}static code="ERR_JO\
SE_NOT_SUPPORTED";code="ERR_JOSE_NOT_SUPPORTED"};var u=class extends C{static{o(this,"JWSInvalid")}static code="ERR_JWS_INVALID";code="ERR_JWS_INVALID"},h=class extends C{static{o(this,"JWTInvalid")}static code="ERR_JWT_INVALID";code="ERR_JWT_INVALI\
D"};var k=class extends C{static{o(this,"JWSSignatureVerificationFailed")}static code="ERR_JWS_SIGNATURE_VERIFICATION_FAILED";code="ERR_JWS_SIGNATURE_VERIFICATION_FAILED";constructor(e="signature verifica\
tion failed",r){super(e,r)}};var X={};ht(X,{decode:()=>S,encode:()=>v});var gt="The input to be decoded is not correctly encoded.";function S(t){try{return z(typeof t=="string"?t:F.decode(t),!0)}catch(e){throw new TypeError(gt,{cause:e})}}o(S,"decode");function v(t){return ge(
typeof t=="string"?A.encode(t):t,!0)}o(v,"encode");function w(t){if(typeof t!="object"||t===null||Object.prototype.toString.call(t)!=="[object Object]")return!1;let e=Object.getPrototypeOf(t);return e===null||Object.getPrototypeOf(e)===null}o(w,"isObj\
ect");function q(...t){let e=new Set;for(let r of t)if(r)for(let n of Object.keys(r)){if(e.has(n))return!1;e.add(n)}return!0}o(q,"isDisjoint");function He(t,e){if(t!==void 0)throw new TypeError(`${e} can on\
ly be called once`)}o(He,"assertNotSet");function Se(t,e,r){try{return S(t)}catch(n){throw new r(`Failed to base64url decode the ${e}`,{cause:n})}}o(Se,"decodeBase64url");function Ge(t,e,r){try{return g(
t)}catch(n){throw new r(`The ${e} is not a valid base64url string`,{cause:n})}}o(Ge,"encodeAsciiMember");function Fe(t,e,r){let n;try{n=JSON.parse(J.decode(S(t)))}catch(i){throw new e(r,{cause:i})}if(!w(
n))throw new e(r);return n}o(Fe,"parseJoseHeader");var Z={__proto__:null,b64:!0};function Ve(t,e){if(e!==void 0&&(!Array.isArray(e)||e.some(r=>typeof r!="string")))throw new TypeError(`"${t}" option must be an array of strings`);return e===void 0?void 0:new Set(e)}o(Ve,"validateAl\
gorithms");function ze(t,e){let{crit:r}=e??{};if(Array.isArray(r)&&new Set(r).size!==r.length)throw new t('"crit" (Critical) Header Parameter MUST NOT contain duplicate values')}o(ze,"validateCritDupl\
icates");function Q(t,e,r,n,i){if(i.crit!==void 0&&n?.crit===void 0)throw new t('"crit" (Critical) Header Parameter MUST be integrity protected');if(!n||n.crit===void 0)return[];if(!Array.isArray(n.crit)||
n.crit.length===0||n.crit.some(a=>typeof a!="string"||a.length===0))throw new t('"crit" (Critical) Header Parameter MUST be an array of non-empty strings when present');let s=r===void 0?e:{__proto__:null,
...r,...e};for(let a of n.crit){if(!(a in s))throw new m(`Extension Header Parameter "${a}" is not recognized`);if(!Object.hasOwn(i,a)||i[a]===void 0)throw new t(`Extension Header Parameter "${a}" is \
missing`);if(s[a]&&(!Object.hasOwn(n,a)||n[a]===void 0))throw new t(`Extension Header Parameter "${a}" MUST be integrity protected`)}return n.crit}o(Q,"validateCrit");function ee(t,e){if(e.includes("b\
64")){let r=t.b64;if(typeof r!="boolean")throw new u('The "b64" (base64url-encode payload) Header Parameter must be a boolean');return r}return!0}o(ee,"validateB64");function Ee(t,e){let r,n;try{r=JSON.
stringify(e),n=JSON.parse(r)}catch(i){throw new t("JOSE Header is not valid JSON",{cause:i})}if(!w(n))throw new t("JOSE Header is not a JSON object");return[n,r]}o(Ee,"serializeJoseHeader");var St=o(t=>t[Symbol.toStringTag],"tag"),Et=o((t,e,r)=>{let{alg:n}=t;if(e.use!==void 0){let i=r==="sign"||r==="verify"?"sig":"enc";if(e.use!==i)throw new TypeError(`Invalid key for this operation, its\
 "use" must be "${i}" when present`)}if(e.kty==="AKP"&&e.alg===void 0)throw new TypeError('missing "alg" (Algorithm) Parameter value');if(e.alg!==void 0&&e.alg!==n)throw new TypeError(`Invalid key for\
 this operation, its "alg" must be "${n}" when present`);if(Array.isArray(e.key_ops)){let i=r==="encrypt"||r==="decrypt"?t.ops?.[r==="encrypt"?0:1]:r;if(i&&!e.key_ops.includes(i))throw new TypeError(`\
Invalid key for this operation, its "key_ops" must include "${i}" when present`)}},"jwkMatchesOp");async function re(t,e,r){let{alg:n,secret:i}=t,s=r==="decrypt"||r==="sign";if(i&&e instanceof Uint8Array)
return e;let a,c;if(w(e)){if(a=ve(e),typeof a.kty!="string")throw Ye(n,e,i);if(!(i?a.kty==="oct"&&typeof a.k=="string":a.kty!=="oct"&&(s?a.kty==="AKP"&&typeof a.priv=="string"||typeof a.d=="string":a.
d===void 0&&a.priv===void 0)))throw new TypeError(i?'JSON Web Key for symmetric algorithms must have JWK "kty" (Key Type) equal to "oct" and the JWK "k" (Key Value) present':`JSON Web Key for this ope\
ration must be a ${s?"private":"public"} JWK`);if(Et(t,a,r),a.kty==="oct")return S(a.k);if(!Object.isFrozen(e)){let{key_ops:f}=e;Array.isArray(f)&&Object.freeze(f),Object.freeze(e)}}else{if(!At(e))throw Ye(
n,e,i);let f=i?"secret":s?"private":"public";if(e.type!==f&&(i||["secret","public","private"].includes(e.type)))throw new TypeError(`${St(e)} instances must be of type "${f}" for the ${n} algorithm`);
if(W(e))return e;if(c=e,c.type==="secret")return c.export()}be||=new WeakMap;let p=e,d=be.get(p);if(d?.[n])return d[n];if(d||be.set(p,d={}),c&&typeof c.toCryptoKey=="function"){let f=c.type==="public",
l=bt[c.asymmetricKeyDetails?.namedCurve],y=t.resolve?.({crv:l,asymmetricKeyType:c.asymmetricKeyType})??t.subtle;return d[n]=c.toCryptoKey(y,f,t.usages[f?0:1])}return a??=c.export({format:"jwk"}),a.alg=
n,d[n]=await se(t,a)}o(re,"prepareKey");var be,bt={__proto__:null,prime256v1:"P-256",secp384r1:"P-384",secp521r1:"P-521"};var W=o(t=>{if(t?.[Symbol.toStringTag]==="CryptoKey")return!0;try{return t instanceof CryptoKey}catch{return!1}},"isCryptoKey"),ne=o(t=>t?.[Symbol.toStringTag]==="KeyObject","isKeyObject"),At=o(t=>W(t)||
ne(t),"isKeyLike");function Xe(t,e,...r){if(r.length>2){let n=r.pop();t+=`one of type ${r.join(", ")}, or ${n}.`}else r.length===2?t+=`one of type ${r[0]} or ${r[1]}.`:t+=`of type ${r[0]}.`;return e==
null?t+=` Received ${e}`:typeof e=="function"&&e.name?t+=` Received function ${e.name}`:typeof e=="object"&&e!=null&&e.constructor?.name&&(t+=` Received an instance of ${e.constructor.name}`),t}o(Xe,"\
message");var Ae=o((t,...e)=>Xe("Key must be ",t,...e),"invalidKeyInput");function Ye(t,e,r){let n=["CryptoKey","KeyObject","JSON Web Key"];return r&&n.push("Uint8Array"),new TypeError(Xe(`Key for the\
 ${t} algorithm must be `,e,...n))}o(Ye,"invalidKeyType");var te=o((t,e="algorithm.name")=>new TypeError(`CryptoKey does not support this operation, its ${e} must be ${t}`),"unusable");function vt(t,e){
if(e&&!t.usages.includes(e))throw new TypeError(`CryptoKey does not support this operation, its usages must include ${e}.`)}o(vt,"checkUsage");function oe(t,e){let{modulusLength:r}=e.algorithm;if(typeof r!=
"number"||r<2048)throw new TypeError(`${t} requires key modulusLength to be 2048 bits or larger`)}o(oe,"checkModulusLength");function Tt(t,e,r){let n=t.algorithm;if(n.name!==e.name)throw te(e.name);if(e.
hash&&n.hash?.name!==e.hash)throw te(e.hash,"algorithm.hash");if(e.namedCurve&&n.namedCurve!==e.namedCurve)throw te(e.namedCurve,"algorithm.namedCurve");if(e.length!==void 0&&n.length!==e.length)throw te(
e.length,"algorithm.length");vt(t,r)}o(Tt,"checkCryptoKey");function Ct(t){return{__proto__:null,...t}}o(Ct,"snapshotJwk");function ve(t){let e=Ct(t);if(e.ext!==void 0&&typeof e.ext!="boolean")throw new TypeError(
'"ext" (Extractable) Parameter must be a boolean');if(e.key_ops!==void 0){let r=e.key_ops,n=Array.isArray(r)?[...r]:void 0;if(!n||n.some(i=>typeof i!="string")||new Set(n).size!==n.length)throw new TypeError(
'"key_ops" (Key Operations) Parameter must be an array of unique strings');e.key_ops=n}return e}o(ve,"normalizeJwk");function ie(t){if(t!==void 0&&typeof t!="boolean")throw new TypeError('"extractable\
" option must be a boolean');return t}o(ie,"validateExtractableOption");async function se(t,e,r){if(!t.kty.includes(e.kty))throw new m('Invalid or unsupported JWK "alg" (Algorithm) Parameter value');let n=t.
resolve?.({kty:e.kty,crv:e.crv})??t.subtle,i=!!(e.d||e.priv),s={...e,ext:r??e.ext};return s.kty!=="AKP"&&delete s.alg,delete s.use,crypto.subtle.importKey("jwk",s,n,s.ext??!i,e.key_ops??t.usages[i?1:0])}
o(se,"jwkToKey");async function ae(t,e,r,n=!1){return t instanceof Uint8Array&&(t=await crypto.subtle.importKey("raw",t,e,n,[r])),Tt(t,e,r),t}o(ae,"rawKey");function $(t){let e={__proto__:null};for(let r in t)e[r]={...t[r],alg:r};return e}o($,"table");var Pt=[["encrypt","wrapKey"],["decrypt","unwrapKey"]],It=[[],["deriveBits"]],ue=[[],[]];function ce(t){return{kty:["RSA"],mode:"key-encryption",subtle:{name:"RSA-OAEP",hash:`SHA-${t}`},usages:Pt,ops:[
"encrypt","decrypt"]}}o(ce,"rsaes");function pe(t){return{kty:["EC","OKP"],rawKeyFormats:["raw"],mode:t,subtle:{name:"ECDH"},resolve:o(({kty:e,crv:r,asymmetricKeyType:n})=>{if(r==="X25519"||n==="x2551\
9")return{name:"X25519"};if(e==="OKP")throw new m('Invalid or unsupported JWK "alg" (Algorithm) Parameter value');return{name:"ECDH",namedCurve:r}},"resolve"),usages:It,ops:[void 0,"deriveBits"]}}o(pe,
"ecdh");function P(t,e=!1){return{kty:["oct"],mode:"key-wrapping",secret:!0,subtle:{name:e?"AES-GCM":"AES-KW",length:t},usages:ue,ops:e?["encrypt","decrypt"]:["wrapKey","unwrapKey"]}}o(P,"aeskw");function Te(){
return{kty:["oct"],mode:"key-wrapping",secret:!0,subtle:{name:"PBKDF2"},usages:ue,ops:["deriveBits","deriveBits"]}}o(Te,"pbes2");var qe=$({dir:{kty:["oct"],mode:"direct-encryption",secret:!0,subtle:{name:"\
AES-GCM"},usages:ue,ops:["encrypt","decrypt"]},"RSA-OAEP":ce(1),"RSA-OAEP-256":ce(256),"RSA-OAEP-384":ce(384),"RSA-OAEP-512":ce(512),"ECDH-ES":pe("direct-key-agreement"),"ECDH-ES+A128KW":pe("key-agree\
ment-with-key-wrapping"),"ECDH-ES+A192KW":pe("key-agreement-with-key-wrapping"),"ECDH-ES+A256KW":pe("key-agreement-with-key-wrapping"),A128KW:P(128),A192KW:P(192),A256KW:P(256),A128GCMKW:P(128,!0),A192GCMKW:P(
192,!0),A256GCMKW:P(256,!0),"PBES2-HS256+A128KW":Te(),"PBES2-HS384+A192KW":Te(),"PBES2-HS512+A256KW":Te()}),Kt=["encrypt","decrypt"];function I(t,e=!1){return{kty:["oct"],secret:!0,subtle:{name:e?"AES\
-CBC":"AES-GCM",length:t},usages:ue,ops:Kt,cekBits:t,ivBits:e?128:96,cbc:e}}o(I,"contentEncryption");var Er=$({A128GCM:I(128),A192GCM:I(192),A256GCM:I(256),"A128CBC-HS256":I(256,!0),"A192CBC-HS384":I(
384,!0),"A256CBC-HS512":I(512,!0)});var N=[["verify"],["sign"]];function Ce(t){let e={name:"HMAC",hash:`SHA-${t}`};return{kty:["oct"],secret:!0,subtle:e,signing:e,usages:N}}o(Ce,"hmac");function K(t,e){let r={name:e?"RSA-PSS":"RSASSA-PK\
CS1-v1_5",hash:`SHA-${t}`};return{kty:["RSA"],subtle:r,signing:e?{...r,saltLength:e}:r,usages:N,minRsaBits:2048}}o(K,"rsa");function Pe(t,e){return{kty:["EC"],crv:t,rawKeyFormats:["raw"],subtle:{name:"\
ECDSA",namedCurve:t},signing:{name:"ECDSA",hash:`SHA-${e}`},usages:N}}o(Pe,"ecdsa");function Ze(){let t={name:"Ed25519"};return{kty:["OKP"],crv:"Ed25519",rawKeyFormats:["raw"],subtle:t,signing:t,usages:N}}
o(Ze,"eddsa");function Ie(t){let e={name:`ML-DSA-${t}`};return{kty:["AKP"],rawKeyFormats:["raw-public","raw-seed"],subtle:e,signing:e,usages:N}}o(Ie,"mldsa");var Ke=$({HS256:Ce(256),HS384:Ce(384),HS512:Ce(
512),RS256:K(256),RS384:K(384),RS512:K(512),PS256:K(256,32),PS384:K(384,48),PS512:K(512,64),ES256:Pe("P-256",256),ES384:Pe("P-384",384),ES512:Pe("P-521",512),EdDSA:Ze(),Ed25519:Ze(),"ML-DSA-44":Ie(44),
"ML-DSA-65":Ie(65),"ML-DSA-87":Ie(87)});function de(t){let e=typeof t=="string"?Ke[t]:void 0;if(!e)throw new m(`alg ${t} is not supported either by JOSE or your javascript runtime`);return e}o(de,"jws\
Algorithm");function Qe(t){return[t&&Ve("algorithms",t.algorithms),t?.crit]}o(Qe,"prepareVerify");function Ot(t){return t===void 0?{}:Fe(t,u,"JWS Protected Header is invalid")}o(Ot,"parseProtectedHeader");function xt(t){try{return g(t)}catch(e){throw new u("JWS Compact Serialization payload must use only ASCII characters",{cause:e})}}o(xt,"encodeCompactUnencodedPayload");async function _t(t,e,r,n,i){let{
protected:s,header:a,payload:c}=t,p=i??Ot(s);if(!q(p,a))throw new u("JWS Protected and JWS Unprotected Header Parameter names must be disjoint");let d={...p,...a},f=ee(p,Q(u,Z,e[1],p,d)),{alg:l}=d;if(typeof l!=
"string"||!l)throw new u('JWS "alg" (Algorithm) Header Parameter missing or invalid');if(e[0]&&!e[0].has(l))throw new Y('"alg" (Algorithm) Header Parameter value not allowed');if(f){if(typeof c!="stri\
ng")throw new u("JWS Payload must be a string")}else if(typeof c!="string"&&!(c instanceof Uint8Array))throw new u("JWS Payload must be a string or an Uint8Array instance");let y=f||typeof c!="string"?
c:n(c),_=!1;typeof r=="function"&&(r=await r(structuredClone(p),structuredClone(t)),_=!0);let E=de(l),H=V(s!==void 0?g(s):new Uint8Array,g("."),typeof y=="string"?e[2]??=Ge(y,"payload",u):y),R=Se(t.signature,
"signature",u),b=await re(E,r,"verify"),Le=await ae(b,E.subtle,"verify");E.minRsaBits&&oe(E.alg,Le);let Be=!1;try{Be=await crypto.subtle.verify(E.signing,Le,R,H)}catch(lt){throw new k(void 0,{cause:lt})}
if(!Be)throw new k;let G={payload:typeof y=="string"?Se(y,"payload",u):y};return s!==void 0&&(G.protectedHeader=p),a!==void 0&&(G.unprotectedHeader=a),_?[{...G,key:b},f]:[G,f]}o(_t,"verifySignature");
async function et(t,e,r){if(t instanceof Uint8Array&&(t=F.decode(t)),typeof t!="string")throw new u("Compact JWS must be a string or Uint8Array");let{0:n,1:i,2:s,length:a}=t.split(".");if(a!==3)throw new u(
"Invalid Compact JWS");return _t({payload:i,protected:n,signature:s},e,r,xt)}o(et,"verifyCompact");async function Oe(t,e,r){let[n]=await et(t,Qe(r),e);return n}o(Oe,"compactVerify");var fe=o(t=>Math.floor(t.getTime()/1e3),"epoch"),Rt={s:1,m:60,h:3600,d:86400,w:604800,y:31557600},Jt=/^(\+|\-)? ?(\d+|\d+\.\d+) ?(seconds?|secs?|s|minutes?|mins?|m|hours?|hrs?|h|days?|d|weeks?|w|years?|yrs?|y)(?: (ago|from now))?$/i;function xe(){throw new TypeError("Invalid time period format")}o(xe,"invalidDuration");function tt(t){typeof t!="string"&&xe();let e=Jt.exec(t);(!e||e[4]&&e[1])&&xe();let r=parseFloat(e[2]),n=Math.round(
r*Rt[e[3][0].toLowerCase()]);return Number.isFinite(n)||xe(),e[1]==="-"||e[4]?.toLowerCase()==="ago"?-n:n}o(tt,"secs");function Je(t,e){if(!Number.isFinite(e))throw new TypeError(`Invalid ${t} input`);
return e}o(Je,"validateInput");function _e(t,e){if(typeof e!="string")throw new TypeError(`"${t}" claim must be a string`)}o(_e,"validateStringClaim");function kt(t){if(typeof t!="string"&&(!Array.isArray(
t)||Array.from(t).some(e=>typeof e!="string")))throw new TypeError('"aud" claim must be a string or an array of strings')}o(kt,"validateAudienceClaim");function Re(t,e){return typeof t=="number"?Je(e,
t):t instanceof Date?Je(e,fe(t)):fe(new Date)+tt(t)}o(Re,"numericDate");var rt;function T(t){return rt.get(t)}o(T,"producerClaimsSet");function nt(t){let e=T(t);for(let r of["iat","nbf","exp"]){let n=e[r];if(typeof n=="number"&&!Number.isFinite(n))throw new TypeError(`"${r}\
" claim must be a finite number`)}return A.encode(JSON.stringify(e))}o(nt,"jwtClaimsSetBytes");var me=class{static{o(this,"JWTClaimsBuilder")}constructor(e={}){if(!w(e))throw new TypeError("JWT Claims Set MUST be an object");(rt||=new WeakMap).set(this,structuredClone(e))}setIssuer(e){return _e(
"iss",e),T(this).iss=e,this}setSubject(e){return _e("sub",e),T(this).sub=e,this}setAudience(e){return kt(e),T(this).aud=e,this}setJti(e){return _e("jti",e),T(this).jti=e,this}setNotBefore(e){return T(
this).nbf=Re(e,"setNotBefore"),this}setExpirationTime(e){return T(this).exp=Re(e,"setExpirationTime"),this}setIssuedAt(e){let r=T(this);return e===void 0?r.iat=fe(new Date):typeof e=="string"?r.iat=Je(
"setIssuedAt",fe(new Date)+tt(e)):r.iat=Re(e,"setIssuedAt"),this}};async function Wt(t,e,r){let[n,i,s,a]=t,c="";if(i!==void 0){let b=Ee(u,i);i=b[0],c=v(b[1])}if(s!==void 0&&(s=Ee(u,s)[0]),!i&&!s)throw new u("either setProtectedHeader or setUnprotectedHeader must be c\
alled before #sign()");if(!q(i,s))throw new u("JWS Protected and JWS Unprotected Header Parameter names must be disjoint");let p={...i,...s};ze(u,i);let d=ee(i,Q(u,Z,a,i,p));d||r?.();let{alg:f}=p;if(typeof f!=
"string"||!f)throw new u('JWS "alg" (Algorithm) Header Parameter missing or invalid');let l=de(f),y="",_=n,E;if(d){let b=t[4];b?(y=b[0]??=v(n),_=b[1]??=g(y)):(y=v(n),E=A.encode(`${c}.${y}`))}E??=V(g(c),
g("."),_);let H=await ae(await re(l,e,"sign"),l.subtle,"sign");l.minRsaBits&&oe(l.alg,H);let R={signature:v(new Uint8Array(await crypto.subtle.sign(l.signing,H,E))),payload:y};return i&&(R.protected=c),
s&&(R.header=s),[R,d]}o(Wt,"createSignature");async function ot(t,e,r,n,i){let[s]=await Wt([t,e,void 0,r],n,i);return`${s.protected}.${s.payload}.${s.signature}`}o(ot,"createCompactSignature");var $t=me,D=class extends $t{static{o(this,"SignJWT")}#e;setProtectedHeader(e){return He(this.#e,"setProtectedHeader"),this.#e=e,this}async sign(e,r){return ot(nt(this),this.#e,r?.crit,e,()=>{throw new h(
"JWTs MUST NOT use unencoded payload")})}};var ye='"alg" (Algorithm)';function le(t='JWK "alg" (Algorithm) Parameter'){throw new m(`Invalid or unsupported ${t} value`)}o(le,"unsupportedAlg");function U(t,e){return(typeof t=="string"?Ke[t]??qe[t]:
void 0)??le(e)}o(U,"keyAlgorithm");var j=o((t,e)=>{if(t.byteLength!==e.length)return!1;for(let r=0;r<t.byteLength;r++)if(t[r]!==e[r])return!1;return!0},"bytesEqual"),Nt=o(t=>({data:t,pos:0}),"createASN1State"),ke=o(t=>{let e=t.data[t.pos++];
if(e===void 0)throw new Error("Unexpected end of ASN.1 input");return e},"readByte"),L=o(t=>{let e=ke(t);if(e&128){let r=e&127,n=0;for(let i=0;i<r;i++)n=n<<8|ke(t);return n}return e},"parseLength");var B=o((t,e,r)=>{if(ke(t)!==e)throw new Error(r)},"expectTag"),it=o((t,e)=>{if(e<0||t.pos+e>t.data.length)throw new Error("Unexpected end of ASN.1 input");let r=t.data.subarray(t.pos,t.pos+e);return t.
pos+=e,r},"getSubarray"),Dt=o(t=>{B(t,6,"Expected algorithm OID");let e=L(t);return it(t,e)},"parseAlgorithmOID");function Ut(t,e){if(B(t,48,`Invalid ${e==="spki"?"SPKI":"PKCS#8"} structure`),L(t),e===
"pkcs8"){B(t,2,"Expected version field");let r=L(t);t.pos+=r}B(t,48,"Expected algorithm identifier"),L(t)}o(Ut,"parseKeyHeader");var jt=o(t=>{let e=Dt(t);if(j(e,[43,101,110]))return"X25519";if(!j(e,[42,
134,72,206,61,2,1]))throw new Error("Unsupported key algorithm");B(t,6,"Expected curve OID");let r=L(t),n=it(t,r);if(j(n,[42,134,72,206,61,3,1,7]))return"P-256";if(j(n,[43,129,4,0,34]))return"P-384";if(j(
n,[43,129,4,0,35]))return"P-521";throw new Error("Unsupported named curve")},"parseECAlgorithmIdentifier"),Lt=o(async(t,e,r,n)=>{let i=ie(n?.extractable),s=U(r,ye);s.secret&&le(ye);let a=t==="spki",c;
if(s.resolve)try{let p=Nt(e);Ut(p,t),c=s.resolve({crv:jt(p)})}catch(p){throw new m("Invalid or unsupported key format",{cause:p})}else c=s.subtle;return crypto.subtle.importKey(t,e,c,i??a,s.usages[a?0:
1])},"genericImport"),Bt=o((t,e)=>z(t.replace(e,"")),"processPEMData"),st=o((t,e,r)=>{let n=Bt(t,/(?:-----(?:BEGIN|END) PRIVATE KEY-----|\s)/g);return Lt("pkcs8",n,e,r)},"fromPKCS8");async function We(t){if(ne(t))if(t.type==="secret")t=t.export();else return t.export({format:"jwk"});if(t instanceof Uint8Array)return{kty:"oct",k:v(t)};if(!W(t))throw new TypeError(Ae(t,"CryptoKey","\
KeyObject","Uint8Array"));if(!t.extractable)throw new TypeError("non-extractable CryptoKey cannot be exported as a JWK");let e=await crypto.subtle.exportKey("jwk",t);delete e.ext,delete e.key_ops,delete e.
use,e.kty!=="AKP"&&delete e.alg;for(let r of Object.keys(e))e[r]===void 0&&delete e[r];return e}o(We,"exportJWK");async function $e(t,e,r){if(typeof t!="string"||t.indexOf("-----BEGIN PRIVATE KEY-----")!==0)throw new TypeError('"pkcs8" must be PKCS#8 formatted string');return st(t,e,r)}o($e,"importPKCS8");async function Ne(t,e,r){
if(!w(t))throw new TypeError("JWK must be an object");let n=ve(t),i=ie(r?.extractable),{alg:s}=n;if(e??=s,n.kty!=="oct"&&!e)throw new TypeError('"alg" argument is required when "jwk.alg" is not presen\
t');switch(n.kty){case"oct":if(typeof n.k!="string")throw new TypeError('missing "k" (Key Value) Parameter value');return S(n.k);case"AKP":{if(typeof s!="string"||!s)throw new TypeError('missing "alg"\
 (Algorithm) Parameter value');if(e!==s)throw new TypeError("JWK alg and alg option value mismatch");return se(U(e),n,i)}case"RSA":case"EC":case"OKP":return se(U(e),n,i);default:throw new m('Unsupport\
ed "kty" (Key Type) Parameter value')}}o(Ne,"importJWK");function De(t){if(typeof t!="string")throw new h("JWTs must use Compact JWS serialization, JWT must be a string");let{1:e,length:r}=t.split(".");if(r===5)throw new h("Only JWTs using Compact JWS seria\
lization can be decoded");if(r!==3)throw new h("Invalid JWT");if(!e)throw new h("JWTs must contain a payload");let n;try{n=S(e)}catch(s){throw new h("Failed to base64url decode the payload",{cause:s})}
let i;try{i=JSON.parse(J.decode(n))}catch(s){throw new h("Failed to parse the decoded payload as JSON",{cause:s})}if(!w(i))throw new h("Invalid JWT Claims Set");return i}o(De,"decodeJwt");function M(t,e){let r=Object.keys(t).find(n=>!e.split(" ").includes(n));if(r!==void 0)throw new TypeError(`unknown option ${r}; use one of: ${e}`)}o(M,"checkOptions");import{FelixError as O}from"@felix/client";var Mt=1e4,Ht=15e3,Gt=250,he=class{static{o(this,"Admin")}#e;#t;#r;#n=0;constructor(e,r,n){for(let i of e)if(!/^https?:\/\/[^/]/.test(i)||!URL.canParse(i))throw new TypeError(`admin ${JSON.stringify(i)}\
 must be a URL such as http://127.0.0.1:5001`);this.#e=e.map(i=>i.replace(/\/+$/,"")),this.#t=r,this.#r=n}async signOut(e){let{unconfirmed:r=[]}=await this.#o(JSON.stringify(e)),n=r.find(i=>i.ignores);
if(n!==void 0)throw new O({code:"unconfirmed",retry:"fatal",message:`the sign-out is stored, but ${n.reason}`});return{unconfirmed:r}}async#o(e){let r=await this.#t(),n=Date.now()+Ht;for(let i=this.#n;;i=
(i+1)%this.#e.length){let s=this.#e[i];if(s===void 0)throw new TypeError("signOut and revoke require the option admin, such as http://127.0.0.1:5001");let a=await this.#i(s,r,e);if(!(a instanceof O))return this.#n=
i,a;if(a.retry==="fatal"||Date.now()>=n)throw a;await new Promise(c=>setTimeout(c,Gt))}}async#i(e,r,n){let i=this.#r;try{let s=await i(`${e}/v1/revocations/sign-outs`,{method:"POST",headers:{Authorization:`\
Bearer ${r}`,"Content-Type":"application/json"},body:n,signal:AbortSignal.timeout(Mt)});return Vt(e,s.status,Ft(await s.text()))}catch(s){let a=s instanceof Error&&s.cause instanceof Error?s.cause:s;return new O(
{code:"disconnected",retry:"outcome_unknown",message:`sign out at ${e}: ${String(a)}`})}}};function Ft(t){try{return Object(JSON.parse(t))}catch{return{}}}o(Ft,"parseObject");function Vt(t,e,r){let{sign_out:n,
code:i,message:s,retry:a,detail:c}=r;if(e===200&&n!==void 0)return{...r,sign_out:n};if(e===404){let d="check that this is the admin API and not the HTTP data API, and that all brokers run 0.6.0 or lat\
er";return new O({code:"unsupported",retry:"fatal",message:`${t} does not support sign-outs; ${d}`},e)}if(i!==void 0&&a!==void 0)return new O({code:i,retry:a,detail:c,message:`sign out at ${t}: ${s}`},
e);let p=`sign out at ${t}: the response with status ${e} is not from a Felix admin API`;return new O({code:"disconnected",retry:e>=500?"outcome_unknown":"fatal",message:p},e)}o(Vt,"interpret");var at=[["read","stream.read","stream"],["publish","stream.publish","stream"],["consume","stream.subscribe","stream"],["readCache","cache.read","cache"],["writeCache","cache.write","cache"]],Ue=at.map(
([t])=>t).join(" ");function ct(t,e){let r=at.flatMap(([n,i,s])=>[e[n]??[]].flat().map(c=>`${i}:${zt(t,n,s,c)}`));if(r.length===0)throw new TypeError(`a token needs a permission; use one of: ${Ue}`);return r}
o(ct,"permissionsOf");function zt(t,e,r,n){let i=typeof n=="object"&&n!==null?n:{[r]:n};M(i,e==="consume"?"stream namespace":`${r} namespace key keyPrefix`);let s="namespace"in i?we(`${e}.namespace`,i.
namespace):"default",a=`${t}/${s}/${we(`${e}.${r}`,i[r])}`,c="keyPrefix"in i;if(!c&&!("key"in i))return`${r}:${a}`;if(c&&"key"in i)throw new TypeError(`${e} has both key and keyPrefix; use an array of\
 two grants`);let p=c?x(`${e}.keyPrefix`,i.keyPrefix):x(`${e}.key`,i.key),d=c?"*":"";if(r==="stream")return`key:${a}/${encodeURIComponent(p).replaceAll("*","%2A")}${d}`;if(!c&&p.endsWith("*"))throw new RangeError(
`${e}.key must not end with *, which would grant other keys too`);return`cache:${a}/${p}${d}`}o(zt,"resourceOf");function we(t,e){let r=x(t,e);if(!/^\w[\w.-]*$/.test(r)){let n=r.includes("/")?"; pass \
a namespace as the option namespace":"";throw new RangeError(`${t} ${JSON.stringify(r)} must consist of A-Z a-z 0-9 . _ - and must not start with . or -${n}`)}return r}o(we,"checkName");function x(t,e){
if(typeof e!="string"||e==="")throw new TypeError(`${t} must be a string that is not empty, but is ${e===""?"empty":typeof e}`);if(/\p{Surrogate}/u.test(e))throw new RangeError(`${t} must be valid Uni\
code`);return e}o(x,"requireText");var je="EdDSA",pt=366*24*3600,ut=512,yt="felix-token-issuer",Yt=60,Xt=/^(system:serviceaccount:|felix:\/\/)/,dt=class{static{o(this,"TokenIssuer")}#e;#t;#r;#n;#o;constructor(e){M(e,"key tenant admin l\
ifetimeSeconds fetch");let{key:r,tenant:n,admin:i=[],lifetimeSeconds:s=900}=e;if(!Number.isInteger(s)||s<1||s>pt)throw new RangeError(`lifetimeSeconds must be a whole number from 1 to ${pt}`);this.#e=
qt(r),this.#t=we("tenant",n),this.#r=s;let a=o(()=>this.#i({sub:yt,perms:[`tenant.manage:tenant:${n}`]},Yt),"adminToken");this.#n=new he(typeof i=="string"?[i]:i,a,e.fetch??fetch)}async mint(e){M(e,`s\
ubject session ${Ue}`);let r=ft(e.subject),n=ct(this.#t,e),i="session"in e?await mt(e.session):void 0;return this.#i({sub:r,sid:i,perms:n},this.#r)}async signOut(e){let r=ft(e.subject),n=await mt(e.session);
return this.#n.signOut({tenant:this.#t,subject:r,id:n,expires:new Date(Date.now()+this.#r*1e3)})}async revoke(e){let{kty:r,crv:n,x:i}=await We(await this.#s());try{await Oe(e,await Ne({kty:r,crv:n,x:i},
je))}catch(d){throw new TypeError("revoke: the token is not a JWT that this issuer's key has signed",{cause:d})}let{tid:s,sub:a,jti:c,exp:p}=De(e);if(s!==this.#t)throw new TypeError(`revoke: the token\
 is not for the tenant ${this.#t}`);if(!a||!c||!p)throw new TypeError("revoke: the token lacks the claim sub, jti or exp; revoke its subject with 'felix token revoke'");return this.#n.signOut({tenant:this.#t,
subject:a,id:c,expires:new Date(p*1e3)})}async#i(e,r){let n=await this.#s(),i=Math.floor(Date.now()/1e3);return new D({...e,tid:this.#t}).setProtectedHeader({alg:je,typ:"JWT"}).setIssuer("felix-auth").
setAudience("felix-broker").setJti(crypto.randomUUID()).setIssuedAt(i).setExpirationTime(i+r).sign(n)}#s(){return this.#o??=$e(this.#e,je,{extractable:!0}).catch(e=>{throw new TypeError("key is not an\
 Ed25519 private key; create one with 'felix token keygen'",{cause:e})}),this.#o}};function qt(t){let e=t instanceof Uint8Array?new TextDecoder().decode(t):t;if(typeof e!="string"||!e.trim().startsWith(
"-----BEGIN PRIVATE KEY-----"))throw new TypeError('key must be the content of a private key file, such as readFileSync("data/dev/key.pem")');return e.trim()}o(qt,"pemOf");function ft(t){let e=x("subj\
ect",t);if(new TextEncoder().encode(e).length>ut)throw new RangeError(`subject must have at most ${ut} bytes`);if(Xt.test(e)||e===yt)throw new RangeError(`subject ${JSON.stringify(e)} is reserved; use\
 the user's ID, or add a prefix to it`);return e}o(ft,"checkSubject");async function mt(t){let e=await crypto.subtle.digest("SHA-256",new TextEncoder().encode(`felix-session:${x("session",t)}`));return X.
encode(new Uint8Array(e,0,16))}o(mt,"sessionId");export{dt as TokenIssuer};
