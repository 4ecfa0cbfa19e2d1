package statehome

import "golang.org/x/sys/unix"

// fileSystemOf lists the file systems that are known to last. Among the others are tmpfs, and the
// overlay, FUSE or 9p that is the root of a container.
func fileSystemOf(dir string) Storage {
	const zfsMagic = 0x2fc12fc1
	var stat unix.Statfs_t
	if unix.Statfs(dir, &stat) != nil {
		return Unusable
	}
	switch uint32(stat.Type) { // the field's type depends on the architecture
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC, zfsMagic:
		return Local
	case unix.NFS_SUPER_MAGIC:
		return Shared
	}
	return Temporary
}
