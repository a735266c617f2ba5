// The release that stores and schedulers report.

package proto

// Version is the release of TiKV and PD whose protocol this is a subset of. TiDB's tools decide by
// it which calls they make.
const Version = "8.5.0"
