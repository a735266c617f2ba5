// Addresses: where a process listens, and what it tells others to dial.

package listener

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
)

// CheckHost returns an error if clients can't dial host.
func CheckHost(host string) error {
	ip := net.ParseIP(host)
	switch {
	case host == "":
		return errors.New("it has no host that clients can dial")
	case ip != nil && ip.IsUnspecified():
		return fmt.Errorf("clients can't dial %s", host)
	case ip == nil && strings.ContainsAny(host, " =,;:/@"):
		return fmt.Errorf("%q is not a host", host)
	}
	return nil
}

// CheckDialable returns an error if clients can't dial addr, which should be HOST:PORT.
func CheckDialable(addr string) error {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return errors.New("it is not an address")
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return fmt.Errorf("port %q can't be dialed", port)
	}
	return CheckHost(host)
}

// IsLoopback reports whether the host in addr (HOST:PORT) is localhost or a loopback IP address.
func IsLoopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}

// WithPort returns addr with a different port.
func WithPort(addr, port string) string {
	host, _, _ := net.SplitHostPort(addr) // the caller reports an invalid addr, along with its flag name
	return net.JoinHostPort(host, port)
}

// Advertised returns the address that others dial to reach a listener. addr is the address the user
// gave, and flag is its flag name, for use in errors. bound is the listener's actual address. If
// advertiseHost is not empty, it replaces the host in addr. Advertised returns an error if others
// would be unable to connect to the result.
func Advertised(flag, addr, advertiseHost string, bound net.Addr) (string, error) {
	host, _, _ := net.SplitHostPort(addr)
	if err := CheckHost(host); err != nil && advertiseHost == "" {
		return "", fmt.Errorf("--%s %s: %w; set --advertise-host to the name or address of this machine",
			flag, addr, err)
	}
	host = cmp.Or(advertiseHost, host)
	if err := CheckHost(host); err != nil {
		return "", fmt.Errorf("--advertise-host %s: %w", host, err)
	}
	_, port, _ := net.SplitHostPort(bound.String())
	advertised := net.JoinHostPort(host, port)

	// Many systems resolve their own name to a loopback address, so addr may look reachable. Only
	// the bound address shows that the listener is on the loopback interface.
	if IsLoopback(bound.String()) && !IsLoopback(advertised) {
		return "", fmt.Errorf(
			"--%s %s listens on %s, so other machines can't reach %s: use --%[1]s 0.0.0.0:%[5]s --advertise-host %[6]s",
			flag, addr, bound, advertised, port, host)
	}
	return advertised, nil
}
