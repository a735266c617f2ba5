// A cluster's durable records, stored as JSON.

package server

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"tinykv/kv/region"
	"tinykv/scheduler/cluster"
)

// RecordCluster is the name of the record that holds the cluster.Meta as JSON.
const RecordCluster = "cluster"

// The names of the other records. The comment beside each name gives the type of its value.
const (
	recordTimestamp  = "timestamp"  // boundRecord: all allocated timestamps are below it
	recordIDs        = "ids"        // boundRecord: all allocated ids are below it
	recordSafePoint  = "safepoint"  // cluster.SafePoints
	recordSettings   = "settings"   // Settings
	recordPlacement  = "placement"  // placement
	recordRecovering = "recovering" // bool: see lost_records.go
	regionPrefix     = "region/"    // region.Region, by id; may be a second out of date
)

type boundRecord struct{ Bound uint64 }

// records is the entire durable state.
type records struct {
	meta           cluster.Meta // the zero Meta means there is no cluster yet
	timestamp, ids boundRecord
	safePoints     cluster.SafePoints
	settings       Settings
	placement      placement
	recovering     bool
	regions        []region.Region
}

// invalidRecords is an error in the contents of the records. Another attempt to become leader would
// find the same records, so the server gives up.
type invalidRecords struct{ error }

// loadRecords returns all records. It returns invalidRecords if one can't be decoded.
func loadRecords(ctx context.Context, m Member) (*records, error) {
	values, err := m.Load(ctx, "")
	if err != nil {
		return nil, fmt.Errorf("load the scheduler's records: %w", err)
	}
	r := &records{}
	// Map each record with a fixed name to the field it is decoded into.
	fixed := map[string]any{
		RecordCluster:    &r.meta,
		recordTimestamp:  &r.timestamp,
		recordIDs:        &r.ids,
		recordSafePoint:  &r.safePoints,
		recordSettings:   &r.settings,
		recordPlacement:  &r.placement,
		recordRecovering: &r.recovering,
	}
	for name, value := range values {
		into, known := fixed[name]
		if strings.HasPrefix(name, regionPrefix) {
			r.regions = append(r.regions, region.Region{})
			into = &r.regions[len(r.regions)-1]
			known = true
		}
		if !known {
			continue // other programs may use the same etcd
		}
		if err := json.Unmarshal(value, into); err != nil {
			return nil, invalidRecords{
				fmt.Errorf("the scheduler's record %q can't be decoded (%v): another program or version wrote it",
					name, err),
			}
		}
	}
	return r, nil
}

// encode converts each value to JSON. The result can be passed to Leadership.Save.
func encode(values map[string]any) (map[string][]byte, error) {
	encoded := map[string][]byte{}
	for name, value := range values {
		data, err := json.Marshal(value)
		if err != nil {
			return nil, err
		}
		encoded[name] = data
	}
	return encoded, nil
}

// save writes records. If they are too large, it writes nothing and returns cluster.ErrInvalid.
func save(l Leadership, values map[string]any) error {
	encoded, err := encode(values)
	if err != nil {
		return err
	}
	size := 0
	for _, data := range encoded {
		size += len(data)
	}
	if size > MaxSaveBytes {
		return fmt.Errorf(
			"%w: the scheduler would have to save %d bytes in one step, but the limit is %d: use fewer or "+
				"shorter values",
			cluster.ErrInvalid, size, MaxSaveBytes)
	}
	return l.Save(encoded)
}

// regionRecord returns the name of a region's record.
func regionRecord(id uint64) string { return regionPrefix + strconv.FormatUint(id, 10) }
