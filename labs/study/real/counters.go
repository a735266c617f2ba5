// Counters from real stores.

package main

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"tinykv/labs/study"
)

const (
	storeCPU   study.Metric = "CPU µs/op"         // summed over all stores
	busiestCPU study.Metric = "busiest CPU µs/op" // on the store that uses the most
)

// settleTime is how long a store may take to report its work: it updates its counters every 200 ms.
const settleTime = 250 * time.Millisecond

// counters returns each store's counters, keyed by store id.
func (c *clients) counters(ctx context.Context) (map[uint64]study.Figures, error) {
	stores, err := c.client.Scheduler().Stores(ctx)
	if err != nil {
		return nil, err
	}
	all := map[uint64]study.Figures{}
	for _, info := range stores {
		if all[info.Store.ID], err = scrape(ctx, info.Store.StatusAddress); err != nil {
			return nil, fmt.Errorf("read metrics from store %d: %w", info.Store.ID, err)
		}
	}
	return all, nil
}

// series lists a store's counters by their names in /metrics. A name without labels means the sum
// over all labels.
var series = map[string]study.Metric{
	`process_cpu_seconds_total`:                    storeCPU,
	`tinykv_transport_messages_total{type="sent"}`: study.Messages,
	`tinykv_transport_bytes_total{type="sent"}`:    study.Bytes,
	`tinykv_transport_frames_total{type="sent"}`:   study.Frames,
	`tinykv_requests_total`:                        study.Requests,
	`tinykv_store_log_syncs_total`:                 study.Syncs,
	`tinykv_store_data_writes_total`:               study.DataWrites,
}

// scrape reads the counters listed in series from a store's /metrics, where each line holds a name,
// a space and a value. It returns an error if a counter is missing.
func scrape(ctx context.Context, addr string) (study.Figures, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/metrics", nil)
	if err != nil {
		return nil, err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	found := study.Figures{study.Requests: 0} // this counter is absent until the first request
	for lines := bufio.NewScanner(res.Body); lines.Scan(); {
		name, text, _ := strings.Cut(lines.Text(), " ")
		family, _, _ := strings.Cut(name, "{")
		metric := cmp.Or(series[name], series[family])
		if value, err := strconv.ParseFloat(text, 64); err == nil && metric != "" {
			found[metric] += value
		}
	}
	for name, metric := range series {
		if _, ok := found[metric]; !ok {
			return nil, fmt.Errorf("%s is missing", name)
		}
	}
	found[storeCPU] *= 1e6 // from seconds to microseconds
	return found, nil
}
