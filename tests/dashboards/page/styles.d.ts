// esbuild bundles the imported style sheets, which have no types.
declare module "*.css";
