// Commands that list, split, merge, move and check regions, and show their logs.
//
// In a transactional cluster, regions begin at encoded keys. Users type and see the decoded keys.

package shell

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"tinykv/internal/screen"
	"tinykv/kv/node/logview"
	"tinykv/kv/node/statusapi"
	"tinykv/kv/region"
	"tinykv/kv/txn/mvcc/memcomparable"
	scheduler "tinykv/scheduler/client"
	"tinykv/scheduler/cluster"
)

// maxRegionsShown limits the number of regions listed.
const maxRegionsShown = 1000

func regionCommands() []command {
	return []command{
		{
			name:  "regions",
			args:  "[START [END]]",
			max:   2,
			short: "list regions: keys, size, stores, leader",
			run:   runRegions,
		},
		{name: "region", args: "KEY", min: 1, max: 1, short: "show the region containing a key", run: runRegion},
		{
			name:    "split",
			args:    "KEY...",
			min:     1,
			max:     -1,
			short:   "split regions so that each key starts one",
			example: []string{"split g p"},
			run:     runSplit,
		},
		{
			name:  "merge",
			args:  "[REGION] TARGET",
			min:   1,
			max:   2,
			short: "merge a region into its left neighbour, the target",
			long: "Its replicas first move to the target's stores.\n" +
				"Without REGION, the target takes over the next region.",
			example: []string{"merge 7 1"},
			run:     runMerge,
		},
		onRegion("transfer", "transfer a region's leadership to a store", Regions.TransferLeader),
		onRegion("add-peer", "add a replica of a region on a store", Regions.AddPeer),
		onRegion("remove-peer", "remove a region's replica from a store", Regions.RemovePeer),
		{
			name:    "move",
			args:    "REGION FROM TO",
			min:     3,
			max:     3,
			short:   "move a replica of a region to another store",
			example: []string{"move 1 2 4"},
			run:     runMove,
		},
		{
			name:    "check",
			args:    "REGION",
			min:     1,
			max:     1,
			short:   "compare the data of a region's replicas",
			long:    "Each replica computes a checksum at the same log index.",
			example: []string{"check 1"},
			run:     runCheck,
		},
		{
			name:  "log",
			args:  "REGION [FROM [TO]]",
			min:   1,
			max:   3,
			short: "show a region's Raft logs side by side",
			long: "Without FROM, it shows the last entries. With FROM alone, it shows that entry's whole command.\n" +
				"It asks each store, so it needs no leader.",
			example: []string{"log 1", "log 1 6 20"},
			run:     runLog,
		},
	}
}

// onRegion returns a command that takes REGION and STORE arguments.
func onRegion(name, short string, act func(r Regions, ctx context.Context, region, store uint64) error) command {
	return command{
		name:  name,
		args:  "REGION STORE",
		min:   2,
		max:   2,
		short: short,
		run: func(ctx context.Context, s *Shell, in input) (result, error) {
			ids, err := parseIDs(in.args)
			if err != nil {
				return nil, err
			}
			return okResult{true}, act(s.opts.Regions, ctx, ids[0], ids[1])
		},
	}
}

func runMerge(ctx context.Context, s *Shell, in input) (result, error) {
	ids, err := parseIDs(in.args)
	if err != nil {
		return nil, err
	}
	if len(ids) == 1 { // without REGION, the target absorbs the next region in key order
		all, err := s.opts.Cluster.ScanRegions(ctx, region.Range{}, maxRegionsShown)
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(all, func(r scheduler.RegionInfo) bool { return r.Region.ID == ids[0] })
		if i < 0 || i == len(all)-1 {
			return nil, fmt.Errorf("no region is listed after region %d: specify both regions", ids[0])
		}
		ids = []uint64{all[i+1].Region.ID, ids[0]}
	}
	return okResult{true}, s.opts.Regions.Merge(ctx, ids[0], ids[1])
}

func runMove(ctx context.Context, s *Shell, in input) (result, error) {
	ids, err := parseIDs(in.args)
	if err != nil {
		return nil, err
	}
	return okResult{true}, s.opts.Regions.Move(ctx, ids[0], ids[1], ids[2])
}

func runCheck(ctx context.Context, s *Shell, in input) (result, error) {
	ids, err := parseIDs(in.args)
	if err != nil {
		return nil, err
	}
	agreed, err := s.opts.Regions.Check(ctx, ids[0])
	text := fmt.Sprintf("all replicas have checksum %s at index %d", agreed.Sum, agreed.Index)
	return report{text, object{"checksum": agreed.Sum, "index": agreed.Index}}, err
}

// logResult is the result of the log command.
type logResult struct{ logview.Table }

func (r logResult) text() string { return r.Text(screen.DefaultColumns) }

func runLog(ctx context.Context, s *Shell, in input) (result, error) {
	ids, err := parseIDs(in.args[:1])
	if err != nil {
		return nil, err
	}
	span, err := logview.ParseSpan(string(in.arg(1)), string(in.arg(2)))
	if err != nil {
		return nil, err
	}
	table, err := s.opts.Regions.Log(ctx, ids[0], span)
	return logResult{table}, err
}

func parseIDs(words [][]byte) (ids []uint64, err error) {
	for _, word := range words {
		id, err := strconv.ParseUint(string(word), 10, 64)
		if err != nil {
			return nil, fmt.Errorf("%s is not a region id or store id: see regions and stores", truncate(word))
		}
		ids = append(ids, id)
	}
	return ids, nil
}

// boundary converts a key typed by the user to a region boundary. The empty key means "no bound"
// and stays empty.
func boundary(api scheduler.API, key []byte) []byte {
	if api == scheduler.RawAPI || len(key) == 0 {
		return key
	}
	return memcomparable.Encode(key)
}

// DecodeBoundary converts a region boundary to the key a user would type. It is the inverse of the
// boundary function.
func DecodeBoundary(api scheduler.API, boundary []byte) []byte {
	if api == scheduler.TxnAPI {
		if key, _, err := memcomparable.Decode(boundary); err == nil {
			return key
		}
	}
	return boundary
}

func boundaryText(api scheduler.API, boundary []byte) string {
	return Quote(DecodeBoundary(api, boundary))
}

func runSplit(ctx context.Context, s *Shell, in input) (result, error) {
	api, err := s.opts.Cluster.API(ctx)
	if err != nil {
		return nil, err
	}
	var keys [][]byte
	for _, key := range in.args {
		keys = append(keys, boundary(api, key))
	}
	created, percentDone, err := s.opts.Cluster.SplitRegions(ctx, keys)
	switch {
	case err != nil:
		return nil, err
	case percentDone < 100:
		return nil, fmt.Errorf("only %d%% of the keys start a region so far: try again", percentDone)
	case len(created) == 0:
		return report{"(each key already starts a region)", object{"new_regions": list(created)}}, nil
	}
	return report{"new regions: " + strings.Trim(fmt.Sprint(created), "[]"), object{"new_regions": created}}, nil
}

func runRegions(ctx context.Context, s *Shell, in input) (result, error) {
	api, err := s.opts.Cluster.API(ctx)
	if err != nil {
		return nil, err
	}
	keys := region.Range{Start: boundary(api, in.arg(0)), End: boundary(api, in.arg(1))}
	infos, more, err := s.firstRegions(ctx, keys)
	if err != nil {
		return nil, err
	}
	t, err := s.regionTable(ctx, api, infos)
	if err != nil {
		return nil, err
	}
	t.values["more"] = more
	if more {
		next := DecodeBoundary(api, infos[len(infos)-1].Region.Range.End)
		t.next = s.hint("regions", append([][]byte{next}, in.args[min(1, len(in.args)):]...))
		t.footer = fmt.Sprintf("(the first %d; this command shows more)", maxRegionsShown)
	}
	return t, nil
}

// firstRegions returns up to maxRegionsShown regions in a range, and whether the range has more.
func (s *Shell) firstRegions(ctx context.Context, keys region.Range) (_ []scheduler.RegionInfo, more bool, _ error) {
	infos, err := s.opts.Cluster.ScanRegions(ctx, keys, maxRegionsShown+1)
	return infos[:min(len(infos), maxRegionsShown)], len(infos) > maxRegionsShown, err
}

func runRegion(ctx context.Context, s *Shell, in input) (result, error) {
	api, err := s.opts.Cluster.API(ctx)
	if err != nil {
		return nil, err
	}
	info, ok, err := s.opts.Cluster.Region(ctx, boundary(api, in.args[0]))
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, errors.New("the scheduler currently has no region for this key")
	}
	return s.regionTable(ctx, api, []scheduler.RegionInfo{info})
}

// regionTable returns a table with one row per region in infos. The LEADER column shows "none" if
// the scheduler reports that the region has no leader or no majority, and "?" if it reports no such
// problem but doesn't know the leader.
func (s *Shell) regionTable(
	ctx context.Context, api scheduler.API, infos []scheduler.RegionInfo,
) (t tableResult, err error) {
	status, err := s.opts.Regions.Status(ctx)
	if err != nil {
		return t, err
	}
	health, err := s.opts.Regions.Health(ctx)
	if err != nil {
		return t, err
	}
	leaderless := map[uint64]bool{}
	for _, p := range health {
		if p.Kind == cluster.NoLeader || p.Kind == cluster.NoMajority {
			for _, id := range p.Regions {
				leaderless[id] = true
			}
		}
	}

	t.Columns = []string{"REGION", "START", "END", "SIZE", "EPOCH", "STORES", "LEADER"}
	objects := []object{}
	for _, info := range infos {
		row, values := regionRow(api, info, status, leaderless)
		t.Rows = append(t.Rows, row)
		objects = append(objects, values)
	}
	t.values = object{"regions": objects}
	return t, nil
}

// regionRow returns a region's table row and its JSON.
func regionRow(
	api scheduler.API, info scheduler.RegionInfo, status map[uint64]statusapi.RegionStatus, leaderless map[uint64]bool,
) ([]string, object) {
	r := info.Region
	values := object{
		"id":         r.ID,
		"size_bytes": nil,
		"conf_ver":   r.Epoch.ConfVer,
		"version":    r.Epoch.Version,
		"leader":     nil,
	}
	values.setBytes("start", DecodeBoundary(api, r.Range.Start))
	size := "?" // the region's leader did not report a status
	if reported, known := status[r.ID]; known {
		size = showBytes(reported.Size)
		values["size_bytes"] = reported.Size
	}
	end := "(end)"
	if len(r.Range.End) > 0 {
		end = boundaryText(api, r.Range.End)
		values.setBytes("end", DecodeBoundary(api, r.Range.End))
	} else {
		values["end"] = nil
	}
	leader := "?"
	if leaderless[r.ID] {
		leader = "none"
	} else if info.Leader != (region.Peer{}) {
		leader = strconv.FormatUint(info.Leader.StoreID, 10)
		values["leader"] = info.Leader.StoreID
	}
	var stores []uint64
	for _, p := range r.Peers {
		stores = append(stores, p.StoreID)
	}
	slices.Sort(stores)
	values["stores"] = stores
	row := []string{
		strconv.FormatUint(r.ID, 10),
		boundaryText(api, r.Range.Start),
		end,
		size,
		r.Epoch.String(),
		strings.Trim(fmt.Sprint(stores), "[]"),
		leader,
	}
	return row, values
}
