package etcd

import (
	"highlander/internal/connect/driver"
	"highlander/internal/stores/storedriver"
)

func init() { driver.Register(driver.Etcd, storedriver.Func(Open)) }
