// A sysbench benchmark: TiDB on three of our stores, and TiDB on unistore, its built-in storage.

package tidb

import (
	"flag"
	"fmt"
	"net"
	"os/exec"
	"regexp"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

var sysbenchSeconds = flag.Int("sysbench-seconds", 15, "how long each workload of sysbench runs")

// sysbenchRate captures the rate from a sysbench line like "transactions: 1500 (99.87 per sec.)".
var sysbenchRate = regexp.MustCompile(`transactions: .*\((\S+) per sec`)

// BenchmarkSysbench prints the table shown in doc/applications/sql.md. Only one TiDB runs at a
// time, because even an idle one uses CPU time.
func BenchmarkSysbench(b *testing.B) {
	_, err := exec.LookPath("sysbench")
	require.NoError(b, err, "install sysbench")
	workloads := []string{"oltp_point_select", "oltp_read_write"}
	rates := map[string][]float64{} // transactions per second for each workload, by storage
	measure := func(b *testing.B, storage, addr string) {
		host, port, _ := net.SplitHostPort(addr)
		flags := []string{
			"--mysql-host=" + host,
			"--mysql-port=" + port,
			"--mysql-user=root",
			"--mysql-db=test",
			"--table-size=20000",
			"--rand-type=uniform",
			"--threads=16",
			fmt.Sprint("--time=", *sysbenchSeconds),
		}
		sysbench := func(args ...string) []byte {
			output, err := exec.Command("sysbench", append(flags, args...)...).CombinedOutput()
			require.NoError(b, err, "%s", output)
			return output
		}
		sysbench("oltp_read_write", "prepare")
		execute(b, open(b, addr, "test"), "ANALYZE TABLE sbtest1")
		for _, workload := range workloads {
			report := sysbench(workload, "run")
			match := sysbenchRate.FindSubmatch(report)
			rate, err := strconv.ParseFloat(string(match[1]), 64)
			require.NoError(b, err)
			rates[storage] = append(rates[storage], rate)
		}
	}
	passed := b.Run("stores", func(b *testing.B) { measure(b, "stores", startCluster(b, "").servers[0]) })
	if !passed {
		return
	}
	passed = b.Run("unistore", func(b *testing.B) { measure(b, "unistore", startUnistore(b)) })
	if !passed {
		return
	}

	fmt.Println("\n| transactions per second | three stores | unistore | ratio |\n|---|--:|--:|--:|")
	for i, workload := range workloads {
		ours, theirs := rates["stores"][i], rates["unistore"][i]
		fmt.Printf("| `%s` | %.0f | %.0f | %.2f |\n", workload, ours, theirs, ours/theirs)
	}
}
