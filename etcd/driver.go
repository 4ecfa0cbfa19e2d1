package etcd

import (
	"highlander/internal/driver"
	"highlander/internal/driver/storedriver"
)

func init() { driver.Register(driver.Etcd, storedriver.Func(Open)) }
