// loaded beside the first page
import '@mantine/core/styles/Notification.layer.css'
import '@mantine/notifications/styles.layer.css'

export { Notifications, notifications } from '@mantine/notifications'
