// The release that stores and schedulers report.

package proto

// Version is a release of TiKV and PD. This package holds a subset of that release's protocol.
// TiDB's tools use the version to decide which calls they make.
const Version = "8.5.0"
