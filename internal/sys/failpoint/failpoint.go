// Set: a program's fail points and their actions.

package failpoint

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// ErrInjected is the error from a point whose task is "fail".
var ErrInjected = errors.New("injected failure")

// State describes a fail point.
type State struct {
	Name   string `json:"name"`
	Action string `json:"action"`
	Fired  int    `json:"fired"` // how many times this action's task has started
}

// Set holds a program's fail points. It is safe for concurrent use. Hit and Clear may be called on
// a nil Set.
type Set struct {
	names []string
	log   *slog.Logger
	crash func()

	mu      sync.Mutex // guards actions and their counts
	actions map[string]*action
}

// action is what a point does.
type action struct {
	text     string // the whole action, such as "10%3*fail"
	task     string // off, crash, pause or fail; empty for sleep
	percent  int    // the percentage of hits that run the task
	limit    int    // how many times the task may run
	fired    int    // how many times the task has started
	sleep    time.Duration
	replaced chan struct{} // closed when the point's action is replaced
}

// NewSet returns a set of fail points, all turned off. A point whose task is "crash" logs its name
// and then calls the given crash function.
func NewSet(names []string, log *slog.Logger, crash func()) *Set {
	return &Set{names: names, log: log, crash: crash, actions: map[string]*action{}}
}

// syntax matches an action, such as "10%3*fail" or "sleep(30)". Its four groups are the percentage
// (10), the limit (3), a task other than sleep (fail), and the sleep time in milliseconds (30).
var syntax = regexp.MustCompile(`^(?:(100|\d\d?)%)?(?:(\d{1,9})\*)?(?:(off|crash|pause|fail)|sleep\((\d{1,9})\))$`)

func parse(text string) (*action, error) {
	groups := syntax.FindStringSubmatch(text)
	if groups == nil {
		return nil, fmt.Errorf(
			"%.40q is not an action: use crash, pause, fail, sleep(MS) or off; 20%%fail fails 20%% of the time, and "+
				"3*fail fails three times", text)
	}
	percent, limit := groups[1], groups[2]
	task, millis := groups[3], groups[4]
	number := func(digits string, missing int) int {
		if n, err := strconv.Atoi(digits); err == nil {
			return n
		}
		return missing
	}
	return &action{
		text:     text,
		percent:  number(percent, 100),
		limit:    number(limit, math.MaxInt),
		task:     task,
		sleep:    time.Duration(number(millis, 0)) * time.Millisecond,
		replaced: make(chan struct{}),
	}, nil
}

// Enable sets a point's action and wakes the goroutines waiting there. Any error is a single line
// that says what is valid.
func (s *Set) Enable(name, action string) error {
	if !slices.Contains(s.names, name) {
		return fmt.Errorf("there is no fail point %.40q: use one of %s", name, strings.Join(s.names, ", "))
	}
	next, err := parse(action)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.remove(name)
	if next.task != "off" {
		s.actions[name] = next
	}
	return nil
}

// Clear turns all points off.
func (s *Set) Clear() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for name := range s.actions {
		s.remove(name)
	}
}

// remove turns a point off and wakes the goroutines waiting there. The caller must hold s.mu.
func (s *Set) remove(name string) {
	if a := s.actions[name]; a != nil {
		close(a.replaced)
		delete(s.actions, name)
	}
}

// States returns all points, in the order their names were passed to NewSet.
func (s *Set) States() []State {
	s.mu.Lock()
	defer s.mu.Unlock()
	states := make([]State, len(s.names))
	for i, name := range s.names {
		states[i] = State{Name: name, Action: "off"}
		if a := s.actions[name]; a != nil {
			states[i].Action, states[i].Fired = a.text, a.fired
		}
	}
	return states
}

// Hit performs a point's action. Any error it returns wraps ErrInjected.
func (s *Set) Hit(name string) error {
	if s == nil {
		return nil
	}
	return s.hit(name)
}

func (s *Set) hit(name string) error {
	a, first := s.fire(name)
	if a == nil {
		return nil
	}
	if first {
		s.log.Warn("fail point fired", "name", name, "action", a.text)
	}
	switch a.task {
	case "crash":
		s.crash()
	case "fail":
		return fmt.Errorf("%w at fail point %s", ErrInjected, name)
	case "pause":
		<-a.replaced
	default: // sleep
		select {
		case <-time.After(a.sleep):
		case <-a.replaced:
		}
	}
	return nil
}

// fire returns a point's action if its task runs on this hit, and reports whether this is the
// task's first run.
func (s *Set) fire(name string) (a *action, first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a = s.actions[name]
	if a == nil || a.fired == a.limit {
		return nil, false
	}
	if rand.IntN(100) >= a.percent {
		return nil, false
	}
	a.fired++
	return a, a.fired == 1
}
