// The failpoint command, which makes a store crash, pause or fail at a named point.

package shell

import (
	"context"
	"errors"
	"strconv"

	"tinykv/internal/sys/failpoint"
)

// FailPoints sets and lists the stores' fail points. admin.FailPoints implements it.
type FailPoints interface {
	Set(ctx context.Context, store uint64, name, action string) error
	List(ctx context.Context, store uint64) ([]failpoint.State, error)
}

func failPointCommand() command {
	return command{
		name:  "failpoint",
		args:  "STORE [NAME ACTION]",
		min:   1,
		max:   3,
		short: "make a store crash, pause or fail at a named point",
		long: "Given only a store, it lists the fail points. ACTION is crash, pause, fail, sleep(MS) or off.\n" +
			"  20%fail fails 20% of the time, and 3*fail fails three times. The store must be running with --faults.",
		example: []string{"failpoint 2", "failpoint 2 after-write-log crash"},
		run:     runFailPoint,
	}
}

func runFailPoint(ctx context.Context, s *Shell, in input) (result, error) {
	ids, err := parseIDs(in.args[:1])
	if err != nil {
		return nil, err
	}
	store := ids[0]
	switch len(in.args) {
	case 2:
		return nil, errors.New("missing action: use crash, pause, fail, sleep(MS) or off")
	case 3:
		name, action := string(in.args[1]), string(in.args[2])
		return okResult{true}, s.opts.FailPoints.Set(ctx, store, name, action)
	}

	// Given only a store, list its fail points.
	states, err := s.opts.FailPoints.List(ctx, store)
	if err != nil {
		return nil, err
	}
	table := tableResult{Columns: []string{"NAME", "ACTION", "FIRED"}}
	objects := []object{}
	for _, p := range states {
		table.Rows = append(table.Rows, []string{p.Name, p.Action, strconv.Itoa(p.Fired)})
		objects = append(objects, object{"name": p.Name, "action": p.Action, "fired": p.Fired})
	}
	table.values = object{"fail_points": objects}
	return table, nil
}
