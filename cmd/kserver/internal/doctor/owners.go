package doctor

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"kserver/cluster/configs"
	"kserver/engine/objstore"
)

// Service describes how the broker is run. The zero value means unknown.
type Service struct {
	// User and Group are names or numbers, "" where they are not set.
	User, Group string
	// StateDirs are created for the user before each start.
	StateDirs []string
	// Config is the settings file, "" for none.
	Config string
}

// account is a user whose permissions are checked.
type account struct {
	name   string
	uid    string
	groups []string
}

// Permissions checks that the broker's user can write all data files and read the settings and
// certificates. It checks the service's user if there is one, and otherwise the caller. If the caller
// is root, which has all permissions, it checks the owner of each log directory instead.
func Permissions(b *configs.Broker, service Service) (findings []Finding) {
	var runAs account
	for _, dir := range b.Storage.AllDirs() {
		dir, _ = filepath.Abs(dir) // logDir reports an error
		name := cmp.Or(service.User, strconv.Itoa(os.Getuid()))
		if info, err := os.Stat(dir); err == nil && service.User == "" && os.Getuid() == 0 {
			name = strconv.Itoa(int(info.Sys().(*syscall.Stat_t).Uid))
		}
		var err error
		if runAs, err = findAccount(name, service.Group); err != nil {
			return []Finding{{Problem, "user", err.Error(), "create the user, or change User= of the service"}}
		}
		findings = append(findings, runAs.dataFiles(dir, service.StateDirs)...)
	}
	if dir := b.Storage.JournalDir; dir != "" {
		if dir, err := filepath.Abs(dir); err == nil && isDir(dir) {
			findings = append(findings, runAs.dataFiles(dir, service.StateDirs)...)
		}
	}
	if store, err := objstore.ParseLocation(b.Remote.URL); err == nil && store.Dir != "" && b.Roles.Broker {
		if at := runAs.obstacle(store.Dir, unix.R_OK|unix.W_OK|unix.X_OK); at != "" {
			findings = append(findings, Finding{Problem, storeCheck, "user " + runAs.name + " lacks permissions on " + at,
				"make that user the owner of " + store.Dir})
		}
	}
	files := []string{service.Config}
	for _, s := range b.Network.Security {
		if s.TLS != nil {
			files = append(files, s.TLS.Certificates.Keys.Location, s.TLS.Certificates.Trust.Location)
		}
	}
	slices.Sort(files)
	for _, path := range slices.Compact(files) {
		if path, err := filepath.Abs(path); err == nil && service.User != "" && isFile(path) {
			if at := runAs.obstacle(path, unix.R_OK); at != "" {
				findings = append(findings, Finding{Problem, "file " + path, "user " + runAs.name + " cannot read " + at,
					"give that user or its group permission to read it"})
			}
		}
	}
	return findings
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.IsDir()
}

// findAccount looks a user up by name or number. A number need not have an entry, as in containers.
func findAccount(name, group string) (account, error) {
	lookup := user.Lookup
	_, notNumber := strconv.Atoi(name)
	if notNumber == nil {
		lookup = user.LookupId
	}
	a := account{name: name, uid: name}
	if u, err := lookup(name); err == nil {
		groups, _ := u.GroupIds() // on error, the primary group is enough
		a = account{u.Username, u.Uid, append(groups, u.Gid)}
	} else if notNumber != nil {
		return a, err
	}
	if g, err := user.LookupGroup(group); err == nil {
		group = g.Gid
	}
	a.groups = append(a.groups, group)
	return a, nil
}

// may reports whether the account has the requested permissions (R_OK, W_OK, X_OK) on a file. For a
// user other than the caller it checks only the mode, not POSIX ACLs. A deleted file counts as
// permitted.
func (a account) may(path string, want uint32) bool {
	if a.uid == strconv.Itoa(os.Getuid()) {
		return !errors.Is(unix.Access(path, want), unix.EACCES)
	}
	var s unix.Stat_t
	switch {
	case a.uid == "0" || unix.Stat(path, &s) != nil:
		return true
	case a.uid == strconv.Itoa(int(s.Uid)):
		want <<= 6
	case slices.Contains(a.groups, strconv.Itoa(int(s.Gid))):
		want <<= 3
	}
	return uint32(s.Mode)&want == want
}

// obstacle returns the file or parent directory that denies the account access to path, or "".
func (a account) obstacle(path string, want uint32) string {
	for ; ; path, want = filepath.Dir(path), unix.X_OK {
		if !a.may(path, want) {
			return path
		}
		if path == "/" {
			return ""
		}
	}
}

// dataFiles checks everything in a log directory, or the place where the directory would be created.
func (a account) dataFiles(dir string, stateDirs []string) []Finding {
	check := "files in " + dir
	at, want := dir, uint32(unix.R_OK|unix.W_OK|unix.X_OK)
	for _, err := os.Stat(at); errors.Is(err, fs.ErrNotExist); _, err = os.Stat(at) {
		if slices.Contains(stateDirs, at) {
			return nil
		}
		at, want = filepath.Dir(at), unix.W_OK|unix.X_OK
	}
	if blocked := a.obstacle(at, want); blocked != "" {
		return []Finding{{Problem, check, "user " + a.name + " lacks permissions on " + blocked,
			fmt.Sprintf("mkdir -p %s && chown -R %s %[1]s, and let that user enter the directories above it", dir, a.name)}}
	}
	if at != dir {
		return nil
	}
	var first string
	count := 0
	_ = filepath.WalkDir(dir+"/", func(path string, entry fs.DirEntry, err error) error { // the slash makes WalkDir follow a symlink
		if err != nil {
			return nil // counted already, or deleted by the running broker
		}
		want := uint32(unix.R_OK | unix.W_OK)
		if entry.IsDir() {
			if entry.Name() == "lost+found" {
				return fs.SkipDir
			}
			want |= unix.X_OK
		}
		if !a.may(path, want) {
			first, count = cmp.Or(first, path), count+1
		}
		return nil
	})
	if count > 0 {
		return []Finding{{Problem, check, fmt.Sprintf("user %s cannot write %d of them, such as %s", a.name, count, first),
			fmt.Sprintf("chown -R %s %s && chmod -R u+rwX %[2]s", a.name, dir)}}
	}
	return []Finding{ok(check, "user "+a.name+" can write them")}
}
