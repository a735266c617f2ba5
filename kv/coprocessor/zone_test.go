// Tests for time zones. They read the table's column n as a TIMESTAMP.

package coprocessor

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/coprocessor/expr"
	"tinykv/kv/coprocessor/table"
	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
	"tinykv/proto/tipb"
)

// unnamedZones are the names by which a machine refers to its own zone.
var unnamedZones = []string{"System", "SYSTEM", "Local", "localtime", "posixrules"}

var timestampColumn = &tipb.Expr{
	Tp: tipb.ExprType_ColumnRef, Val: sortable(nColumn), FieldType: &tipb.FieldType{Tp: table.TypeTimestamp},
}

func newYearAt(hour int) table.Time { return table.Time{Year: 2024, Month: 1, Day: 1, Hour: hour} }

// isAt returns the step WHERE n = <local>, in which local is a DATETIME.
func isAt(local table.Time) *tipb.Executor {
	const equalTimes = 144
	constant := &tipb.Expr{
		Tp: tipb.ExprType_MysqlTime, Val: sortable(local.Datum().Int() ^ -1<<63),
		FieldType: &tipb.FieldType{Tp: table.TypeDatetime},
	}
	operands := []*tipb.Expr{timestampColumn, constant}
	return where(&tipb.Expr{Tp: tipb.ExprType_ScalarFunc, Sig: equalTimes, Children: operands})
}

// inZone returns a table with a row for each time in UTC, and a request for the ids of the rows
// that pass step. The session's offset is one hour, as in London's summer.
func inZone(t *testing.T, zone string, step *tipb.Executor, times ...table.Time) (engine.Snapshot, Request) {
	snap := snapshotOf(t, nil, func(b *engine.Batch) {
		for id, utc := range times {
			key := mvcc.NewKey(keyOf(int64(id)))
			mvcc.PutValue(b, key, 10, utc.Datum().Append(table.NewInt(2).Append(nil)))
			mvcc.PutWrite(b, key, 11, mvcc.Write{Kind: mvcc.KindPut, StartTS: 10})
		}
	})
	scan := &tipb.TableScan{Columns: []*tipb.ColumnInfo{columns[idColumn], {ColumnId: 2, Tp: table.TypeTimestamp}}}
	return snap, request(t, Select, &tipb.DAGRequest{
		Executors: []*tipb.Executor{{TblScan: scan}, step}, OutputOffsets: []uint32{idColumn},
		TimeZoneName: zone, TimeZoneOffset: 3600,
	})
}

func idsInZone(t *testing.T, zone string, step *tipb.Executor, times ...table.Time) [][]int64 {
	snap, req := inZone(t, zone, step, times...)
	var resp tipb.SelectResponse
	run(t, snap, req, &resp)
	require.Len(t, resp.Chunks, 1)
	return decodeRows(t, resp.Chunks[0].RowsData, 1)
}

func TestTimestampsAreComparedInAKnownZone(t *testing.T) {
	for zone, hour := range map[string]int{"": 13, "UTC": 12, "Europe/London": 12, "Europe/Berlin": 13} {
		assert.Equal(t, [][]int64{{0}}, idsInZone(t, zone, isAt(newYearAt(hour)), newYearAt(12)), zone)
	}
}

func TestComparingTimestampsInAnUnnamedZoneIsRefused(t *testing.T) {
	for _, zone := range unnamedZones {
		_, err := Run(inZone(t, zone, isAt(newYearAt(12)), newYearAt(12)))
		assert.ErrorIs(t, err, expr.ErrUnsupported, zone)
		assert.ErrorContains(t, err, "SET GLOBAL time_zone", zone)
	}
}

func TestSortingTimestampsInAnUnnamedZoneIsLeftToTiDB(t *testing.T) {
	for _, zone := range unnamedZones {
		assert.Len(t, idsInZone(t, zone, largest(1, timestampColumn), newYearAt(1), newYearAt(2)), 2, zone)
	}
}

// TiDB's own sessions have no named zone while it starts.
func TestPlansThatNeedNoRulesRunInAnUnnamedZone(t *testing.T) {
	assert.Len(t, idsInZone(t, "System", first(1), newYearAt(12)), 1)
	assert.Len(t, idsInZone(t, "System", isAt(table.Time{}), table.Time{}), 1)
}
