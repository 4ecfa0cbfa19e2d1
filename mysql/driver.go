package mysql

import (
	"highlander/internal/driver"
	"highlander/internal/driver/storedriver"
)

func init() { driver.Register(driver.MySQL, storedriver.Func(Open)) }
