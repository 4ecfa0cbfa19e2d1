package cronhost

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// User is an account.
type User struct {
	UID, GID uint32
	Groups   []uint32 // with GID
	Home     string
}

var errUnknownUser = errors.New("this host has no such user")

// ownName returns the name of highlander's user, or else its id.
var ownName = sync.OnceValue(func() string {
	if account, err := user.Current(); err == nil {
		return account.Username
	}
	return strconv.Itoa(os.Geteuid())
})

func isUser(name string) bool {
	_, err := lookupUser(name)
	return err == nil
}

// lookupUser returns the account with a name.
func lookupUser(name string) (User, error) {
	account, err := user.Lookup(name)
	if err != nil {
		return lookupInNameService(name)
	}
	groups, err := account.GroupIds()
	if err != nil { // an image may lack /etc/group
		groups = []string{account.Gid}
	}
	return newUser(account.Uid, account.Gid, groups, account.HomeDir)
}

const nameServiceTimeout = 10 * time.Second

// lookupInNameService finds the users of LDAP and the like. Without cgo, package user reads only
// /etc/passwd and /etc/group.
func lookupInNameService(name string) (User, error) {
	ctx, cancel := context.WithTimeout(context.Background(), nameServiceTimeout)
	defer cancel()

	entry, _ := exec.CommandContext(ctx, "getent", "passwd", name).Output() // the host may lack getent
	fields := strings.Split(strings.TrimSpace(string(entry)), ":")
	if len(fields) != 7 || !strings.EqualFold(fields[0], name) { // getent also looks up numbers
		return User{}, errUnknownUser
	}
	groups, err := exec.CommandContext(ctx, "id", "-G", name).Output()
	if err != nil {
		return User{}, fmt.Errorf("its groups cannot be read: %w", err)
	}
	return newUser(fields[2], fields[3], strings.Fields(string(groups)), fields[5])
}

func newUser(uid, gid string, groups []string, home string) (User, error) {
	var ids []uint32
	for _, text := range append([]string{uid, gid}, groups...) {
		id, err := strconv.ParseInt(text, 10, 64) // macOS has negative ids
		if err != nil {
			return User{}, fmt.Errorf("its id %.40q is not a number", text)
		}
		ids = append(ids, uint32(id))
	}
	return User{UID: ids[0], GID: ids[1], Groups: usableGroups(runtime.GOOS, ids[1], ids[2:]), Home: home}, nil
}

// usableGroups returns the groups that a system lets a process have. On macOS, setgroups(2) refuses
// more than 16, and an administrator often has more.
func usableGroups(system string, primary uint32, groups []uint32) []uint32 {
	const maxOnMacOS = 16
	if system != "darwin" || len(groups) <= maxOnMacOS {
		return groups
	}
	others := slices.DeleteFunc(slices.Clone(groups), func(gid uint32) bool { return gid == primary })
	usable := append([]uint32{primary}, others...)
	return usable[:min(len(usable), maxOnMacOS)]
}
