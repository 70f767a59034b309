// next.config.ts
export default { serverExternalPackages: ['crane-runtime'] }
