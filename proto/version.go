// The release that stores and schedulers report.

package proto

// Version is a TiKV and PD release. This package holds a subset of that release's protocol. TiDB's
// tools use the version to decide which calls to make.
const Version = "8.5.0"
