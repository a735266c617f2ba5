// The scenario: a cluster, its load, and the events.

package main

import (
	"fmt"
	"math"
	"slices"
	"time"

	"tinykv/kv/region"
	"tinykv/scheduler/cluster"
)

const (
	zones    = 4
	replicas = 3
)

// size specifies how large the simulated cluster is and how long it runs.
type size struct {
	stores, storesPerRack, regions int
	phase                          time.Duration // from one event to the next
}

var (
	small = size{stores: 24, storesPerRack: 2, regions: 480, phase: 40 * time.Minute}
	full  = size{stores: 1000, storesPerRack: 25, regions: 100_000, phase: 8 * time.Hour}
)

// event is a change to the cluster. Its function makes the change and returns the minimum number of
// replica moves required, or 0 if that is unknown.
type event struct {
	name  string
	apply func(r *run) (minimal int)
}

// events is the scenario. The store that dies (2) and the store that is drained (4) are in
// different zones, and neither is in the rack that fails.
var events = []event{
	{"regions get hot", (*run).heatStore},
	{"a store dies", func(r *run) int { return r.kill(2) }},
	{"1/10 more stores", (*run).grow},
	{"a rack fails", (*run).failRack},
	{"a store is drained", func(r *run) int { return r.drain(4) }},
	{"a table is deleted", (*run).deleteTable},
}

// addStores adds 1 TiB stores to the zones in turn, filling one rack at a time. The first stores in
// a run get ids 1, 2, 3, ..., so store k in zone z (both counted from 0) has id 1 + z + zones*k.
func (r *run) addStores(count int) {
	for range count {
		i := len(r.zone) // the number of stores so far
		rack := cluster.Label{Key: "rack", Value: fmt.Sprint(i / zones / r.storesPerRack)}
		zone := i % zones
		id := r.Join(fmt.Sprint(zone), 1<<40, rack)
		r.zone[id] = zone
	}
}

// addRegions creates regions that cover all keys. Each region holds 64 to 128 MiB, and its replicas
// are in different zones. The stores in a zone take turns in random order, so each gets the same
// number of replicas.
func (r *run) addRegions() {
	var next [zones][]int // for each zone, the indexes within it of the stores that haven't had their turn
	var start []byte
	for i := range r.regions {
		created := region.Region{
			ID:    r.NewID(),
			Epoch: region.Epoch{ConfVer: 1, Version: 1},
			Range: region.Range{Start: start},
		}
		if i < r.regions-1 { // the last region has no end key
			created.Range.End = fmt.Appendf(nil, "table-0001-row-%012d", i)
		}
		for j := range replicas {
			zone := (i + j) % zones
			if len(next[zone]) == 0 {
				next[zone] = r.Random.Perm(r.stores / zones)
			}
			store := uint64(1 + zone + zones*next[zone][0]) // see addStores
			created.Peers = append(created.Peers, region.Peer{ID: r.NewID(), StoreID: store})
			next[zone] = next[zone][1:]
		}
		r.Report(cluster.RegionInfo{
			Region:          created,
			Leader:          created.Peers[0],
			Term:            1,
			ApproximateSize: 64<<20 + r.Random.Uint64N(64<<20),
		})
		start = slices.Clone(created.Range.End)
	}
}

// heatStore puts a heavy load on the regions that the first store leads.
func (r *run) heatStore() int {
	for _, info := range r.Regions() {
		if info.Leader.StoreID == 1 {
			r.hot = append(r.hot, info.Region.ID)
		}
	}
	return 0
}

// reportLoad sends the heartbeats that are due in one ten-second period.
func (r *run) reportLoad() {
	// Every hot region reports. Half of them serve reads and half serve writes, at about 1 MiB/s.
	// That rate varies between 50% and 150% over a day, and randomly by up to 10%.
	daily := 1 + math.Sin(2*math.Pi*r.elapsed().Hours()/24)/2
	for i, id := range r.hot {
		info, _ := r.View.RegionByID(id)
		noise := 0.9 + 0.2*r.Random.Float64()
		rate := cluster.Rate{Bytes: uint64((1 << 20) * daily * noise)}
		info.Flow = cluster.Flow{Measured: true}
		if i%2 == 0 {
			info.Flow.Read = rate
		} else {
			info.Flow.Written = rate
		}
		r.Report(info)
	}

	// All regions take turns, so each reports about once an hour. With each report, its size grows
	// or shrinks by up to one percent.
	const periodsPerHour = 360
	for _, info := range r.View.ScanRegions(region.Range{Start: r.nextReport}, r.regions/periodsPerHour) {
		percent := info.ApproximateSize / 100
		info.ApproximateSize = info.ApproximateSize - percent + r.Random.Uint64N(2*percent+1)
		r.Report(info)
		r.nextReport = info.Region.Range.End
	}
}

func (r *run) replicasOn(store uint64) int {
	info, err := r.View.Store(store)
	r.Must("Store", err)
	return info.Load.Replicas
}

func (r *run) kill(store uint64) (lost int) {
	r.Kill(store)
	return r.replicasOn(store)
}

func (r *run) drain(store uint64) (leaving int) {
	r.Drain(store)
	return r.replicasOn(store)
}

// grow adds 10% more stores. It returns the number of replicas the new stores need to hold an equal
// share.
func (r *run) grow() int {
	added := r.stores / 10
	r.addStores(added)
	liveStores := len(r.zone) - len(r.Dead)
	return replicas * r.regions * added / liveStores
}

// failRack kills the first rack in the third zone.
func (r *run) failRack() (lost int) {
	const zone = 2
	for i := range r.storesPerRack {
		store := uint64(1 + zone + zones*i) // see addStores
		lost += r.kill(store)
	}
	return lost
}

// deleteTable empties the first fiftieth of the regions.
func (r *run) deleteTable() int {
	for _, info := range r.View.ScanRegions(region.Range{}, r.regions/50) {
		info.ApproximateSize = 0
		r.Report(info)
	}
	return 0
}
