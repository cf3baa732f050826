import { historyWords } from '../../parts/history-words.ts'
import { useTexts } from './texts.ts'

const en = {
  history: historyWords,
  chatUrl: {
    slack:
      'To get one, open your Slack app at api.slack.com/apps, turn on Incoming Webhooks, and add a webhook for a channel.',
    discord:
      'To get one, open Server Settings in Discord, then Integrations and Webhooks. Create a webhook and copy its URL.',
  },
  hiddenUrl: 'The saved URL is secret, so it is not shown. Leave this empty to keep it.',
  publicKeyHelp:
    'Your server uses it to check that requests come from us. It doesn’t have to be kept secret.',
  secretHelp: 'Copy it now: it is shown only once. Your server uses it to check that requests come from us.',
  plainTest: 'A plain test event',
  everything: 'All events, including types added later',
  chosen: 'Only the types that I choose',
  typesHelp: 'One per line. Use * at the end to match several: order.*',
  chatAdded: 'New events are now posted to your channel.',
  added: 'Your endpoint is ready',
  toEndpoint: 'Go to the endpoint',
  endpointId: 'Endpoint ID for verifying signatures',
  verify: 'Check the signature',
  idOrKey: 'webhook-id or event key',
  presets: ['Last hour', 'Last 24 hours', 'Last 7 days', 'Last 30 days'],
  missed: (amount: string) => `Events that were deleted before we could deliver them: ${amount}`,
  exampleHelp: 'This example is signed like a real event, so your server may act on it.',
  logAnswersHelp:
    'Deliveries then show the start of your server’s response, for up to 7 days. Responses to failures and retries are always logged.',
  noDeliveriesHelp:
    'Events show up here as they happen. Send a test event to see whether your server answers.',
  searchAndFilter: 'Search and filter',
  noneFoundHelp:
    'Enter the whole webhook-id header or the end of a key. Test events and deleted events can’t be found.',
  olderLeft: 'Older events have not been searched yet.',
  waitsFor: {
    suspended: 'It waits until deliveries are no longer suspended.',
    paused: 'It waits until the endpoint is resumed.',
    disabled: 'It waits until the endpoint is turned on again.',
    earlier: 'It waits for this earlier event, which is being retried:',
    sameKey: 'It waits for this earlier event with the same key, which is being retried:',
    turn: 'It waits for its turn: earlier events are sent first.',
    rate: (limit: number) => `It waits for its turn: the endpoint’s limit is ${limit} per second.`,
  },
  earlyTry: 'Early try (ahead of schedule, uses up no attempt)',
  onlyLatest: (count: number) => `Only the latest ${count} are shown.`,
  afterTakeover:
    'The sender was interrupted before this attempt, so your endpoint may have received this event twice.',
  receipts: 'Receipts',
  noReceipt: 'This event was delivered before we began to keep receipts.',
  noAttempts: 'The log has no attempts for this event.',
  emptyAnswer: 'The response was empty.',
  skippedHelp: 'This event was skipped. It is only sent if you ask for it.',
  givenUp: 'We have stopped trying. Later events no longer wait for it, and you can still send it again.',
  keptTrying: 'We keep trying.',
  resendHelp:
    'Events that already arrived are sent again, with the same webhook-id. If your server drops ids that it already knows, it will ignore them.',
  resend: {
    counting: 'Counting the events…',
    count: (count: string) => `Events to resend: ${count}.`,
    capped: 'Counting stopped early, so there are more.',
    delays: 'New events wait until the resend has ended.',
    waitAbout: (time: string) => `That takes about ${time}.`,
    waitAtLeast: (time: string) => `That takes more than ${time}.`,
    left: (left: string, total: string) => `Events left: ${left} of ${total}.`,
    stop: 'Stop resending',
    stopHelp: 'If you stop it, new events are still delivered.',
    stopped: 'The resend has stopped.',
  },
  oldUrl: 'Old URL',
  newUrl: 'New URL',
  newSecretHelp:
    'Requests are signed with the old and the new secret for 24 hours, so that you have time to switch.',
  newKeysHelp:
    'Requests are signed with the old and the new key for 24 hours, so that you have time to switch.',
  mayChangeAtOnce:
    'Requests may be signed with only the new secret at once, or with the old one for up to 24 hours. Let your server accept both for that time.',
  switchInTime: 'After that, your server rejects our requests unless you have switched.',
  deleteHelp: 'It receives nothing from now on. Undelivered events can no longer be sent.',
}

const others: Partial<Record<string, typeof en>> = {
  de: {
    history: {
      title: 'Änderungsverlauf',
      none: 'Keine Änderungen in letzter Zeit',
      created: 'Erstellt',
      deleted: 'Gelöscht',
      changed: (names) => `Geändert: ${names}`,
      paused: 'Pausiert',
      resumed: 'Fortgesetzt',
      suspended: 'Ausgesetzt',
      unsuspended: 'Aussetzung beendet',
      secret: 'Signaturschlüssel ersetzt',
      offset: 'Ereignisse erneut gesendet oder übersprungen',
      otherSettings: 'Weitere Einstellungen',
      byPortal: 'In diesem Portal',
      byCustomer: 'Über die API',
      byOperator: 'Vom Absender',
    },
    chatUrl: {
      slack:
        'So erhalten Sie eine: Öffnen Sie Ihre Slack-App unter api.slack.com/apps, aktivieren Sie „Incoming Webhooks“ und fügen Sie einen Webhook für einen Channel hinzu.',
      discord:
        'So erhalten Sie eine: Öffnen Sie in Discord die Servereinstellungen, dann „Integrationen“ und „Webhooks“. Erstellen Sie einen Webhook und kopieren Sie seine URL.',
    },
    hiddenUrl:
      'Die gespeicherte URL ist geheim und wird nicht angezeigt. Lassen Sie das Feld leer, um sie zu behalten.',
    publicKeyHelp:
      'Ihr Server prüft damit, dass Anfragen von uns stammen. Sie müssen ihn nicht geheim halten.',
    secretHelp:
      'Kopieren Sie ihn jetzt, er wird nur einmal angezeigt. Ihr Server prüft damit, dass Anfragen von uns stammen.',
    plainTest: 'Ein einfaches Testereignis',
    everything: 'Alle Ereignisse, auch künftige Typen',
    chosen: 'Nur ausgewählte Typen',
    typesHelp: 'Einer pro Zeile. Ein * am Ende steht für beliebigen Text: order.*',
    chatAdded: 'Neue Ereignisse erscheinen jetzt in Ihrem Kanal.',
    added: 'Ihr Endpunkt ist bereit',
    toEndpoint: 'Zum Endpunkt',
    endpointId: 'Endpunkt-ID zum Prüfen der Signaturen',
    verify: 'Signatur prüfen',
    idOrKey: 'webhook-id oder Schlüssel',
    presets: ['Letzte Stunde', 'Letzte 24 Stunden', 'Letzte 7 Tage', 'Letzte 30 Tage'],
    missed: (amount) => `Ereignisse, die vor der Zustellung gelöscht wurden: ${amount}`,
    exampleHelp:
      'Dieses Beispiel ist wie ein echtes Ereignis signiert. Ihr Server könnte es also verarbeiten.',
    logAnswersHelp:
      'Zustellungen zeigen dann bis zu 7 Tage lang den Anfang der Antwort Ihres Servers. Antworten auf Fehlversuche und Wiederholungen werden immer protokolliert.',
    noDeliveriesHelp:
      'Ereignisse erscheinen hier, sobald sie eintreten. Mit einem Testereignis sehen Sie, ob Ihr Server antwortet.',
    searchAndFilter: 'Suchen und filtern',
    noneFoundHelp:
      'Geben Sie den ganzen Header webhook-id oder das Ende eines Schlüssels ein. Testereignisse und gelöschte Ereignisse lassen sich nicht finden.',
    olderLeft: 'Ältere Ereignisse wurden noch nicht durchsucht.',
    waitsFor: {
      suspended: 'Es wartet, bis die Zustellung nicht mehr ausgesetzt ist.',
      paused: 'Es wartet, bis der Endpunkt fortgesetzt wird.',
      disabled: 'Es wartet, bis der Endpunkt wieder eingeschaltet wird.',
      earlier: 'Es wartet auf dieses frühere Ereignis, das wiederholt wird:',
      sameKey: 'Es wartet auf dieses frühere Ereignis mit demselben Schlüssel, das wiederholt wird:',
      turn: 'Es ist noch nicht an der Reihe: Frühere Ereignisse gehen vor.',
      rate: (limit) => `Es ist noch nicht an der Reihe: Das Limit des Endpunkts ist ${limit} pro Sekunde.`,
    },
    earlyTry: 'Zusätzlicher Versuch außer Plan (zählt nicht mit)',
    onlyLatest: (count) => `Nur die letzten ${count} werden angezeigt.`,
    afterTakeover:
      'Der Absender wurde vor diesem Versuch unterbrochen. Ihr Endpunkt hat dieses Ereignis daher möglicherweise zweimal erhalten.',
    receipts: 'Zustellnachweise',
    noReceipt: 'Dieses Ereignis wurde zugestellt, bevor wir Zustellnachweise gespeichert haben.',
    noAttempts: 'Zu diesem Ereignis ist kein Versuch gespeichert.',
    emptyAnswer: 'Die Antwort war leer.',
    skippedHelp: 'Dieses Ereignis wurde übersprungen. Es wird nur auf Wunsch gesendet.',
    givenUp:
      'Es gibt keine weiteren Versuche. Spätere Ereignisse warten nicht mehr darauf, und es lässt sich erneut senden.',
    keptTrying: 'Wir versuchen es weiter.',
    resendHelp:
      'Auch schon zugestellte Ereignisse kommen noch einmal, mit derselben webhook-id. Verwirft Ihr Server bekannte IDs, ignoriert er diese Ereignisse.',
    resend: {
      counting: 'Ereignisse werden gezählt …',
      count: (count) => `Erneut zu sendende Ereignisse: ${count}.`,
      capped: 'Die Zählung wurde vorzeitig beendet, es sind also mehr.',
      delays: 'Neue Ereignisse warten, bis das erneute Senden beendet ist.',
      waitAbout: (time) => `Geschätzte Dauer: ${time}.`,
      waitAtLeast: (time) => `Geschätzte Dauer: mehr als ${time}.`,
      left: (left, total) => `Verbleibende Ereignisse: ${left} von ${total}.`,
      stop: 'Erneutes Senden stoppen',
      stopHelp: 'Wenn Sie es stoppen, werden neue Ereignisse trotzdem zugestellt.',
      stopped: 'Das erneute Senden wurde gestoppt.',
    },
    oldUrl: 'Alte URL',
    newUrl: 'Neue URL',
    newSecretHelp:
      'Anfragen sind 24 Stunden lang mit dem alten und dem neuen Schlüssel signiert, damit Sie in Ruhe wechseln können.',
    newKeysHelp:
      'Anfragen sind 24 Stunden lang mit dem alten und dem neuen Schlüssel signiert, damit Sie in Ruhe wechseln können.',
    mayChangeAtOnce:
      'Anfragen können sofort nur noch mit dem neuen Schlüssel signiert sein oder bis zu 24 Stunden lang mit dem alten. Ihr Server sollte so lange beide akzeptieren.',
    switchInTime: 'Danach lehnt Ihr Server unsere Anfragen ab, wenn Sie nicht gewechselt haben.',
    deleteHelp:
      'Er bekommt ab sofort nichts mehr. Nicht zugestellte Ereignisse lassen sich dann nicht mehr senden.',
  },
  es: {
    history: {
      title: 'Historial de cambios',
      none: 'No hay cambios recientes',
      created: 'Creado',
      deleted: 'Eliminado',
      changed: (names) => `Modificado: ${names}`,
      paused: 'Pausado',
      resumed: 'Reanudado',
      suspended: 'Suspendido',
      unsuspended: 'Fin de la suspensión',
      secret: 'Secreto de firma sustituido',
      offset: 'Eventos reenviados u omitidos',
      otherSettings: 'Otros ajustes',
      byPortal: 'En este portal',
      byCustomer: 'Mediante la API',
      byOperator: 'Por el remitente',
    },
    chatUrl: {
      slack:
        'Para obtener una, abre tu app de Slack en api.slack.com/apps, activa «Incoming Webhooks» y añade un webhook para un canal.',
      discord:
        'Para obtener una, abre los ajustes del servidor en Discord, luego «Integraciones» y «Webhooks». Crea un webhook y copia su URL.',
    },
    hiddenUrl: 'La URL guardada es secreta y no se muestra. Deja el campo vacío para conservarla.',
    publicKeyHelp:
      'Tu servidor la necesita para comprobar que las peticiones son nuestras. No hace falta mantenerla en secreto.',
    secretHelp:
      'Cópialo ahora: solo se muestra una vez. Tu servidor lo necesita para comprobar que las peticiones son nuestras.',
    plainTest: 'Un evento de prueba simple',
    everything: 'Todos los eventos, también los tipos que se añadan después',
    chosen: 'Solo los tipos que elija',
    typesHelp: 'Uno por línea. Un * al final equivale a cualquier texto: order.*',
    chatAdded: 'Los eventos nuevos se publicarán en tu canal.',
    added: 'Tu endpoint está listo',
    toEndpoint: 'Ir al endpoint',
    endpointId: 'ID del endpoint para verificar las firmas',
    verify: 'Comprobar la firma',
    idOrKey: 'webhook-id o clave del evento',
    presets: ['Última hora', 'Últimas 24 horas', 'Últimos 7 días', 'Últimos 30 días'],
    missed: (amount) => `Eventos eliminados antes de que pudiéramos entregarlos: ${amount}`,
    exampleHelp: 'Este ejemplo se firma como un evento real, así que tu servidor podría procesarlo.',
    logAnswersHelp:
      'Los envíos mostrarán el inicio de la respuesta de tu servidor durante un máximo de 7 días. Las respuestas a los intentos fallidos y a los reintentos se registran siempre.',
    noDeliveriesHelp:
      'Los eventos aparecen aquí cuando ocurren. Envía uno de prueba para ver si tu servidor responde.',
    searchAndFilter: 'Buscar y filtrar',
    noneFoundHelp:
      'Escribe la cabecera webhook-id completa o el final de una clave. Los eventos de prueba y los eliminados no se pueden encontrar.',
    olderLeft: 'Aún no se ha buscado en los eventos más antiguos.',
    waitsFor: {
      suspended: 'Espera a que termine la suspensión de los envíos.',
      paused: 'Espera a que se reanude el endpoint.',
      disabled: 'Espera a que se vuelva a activar el endpoint.',
      earlier: 'Espera a este evento anterior, que se está reintentando:',
      sameKey: 'Espera a este evento anterior con la misma clave, que se está reintentando:',
      turn: 'Espera su turno: los eventos anteriores salen primero.',
      rate: (limit) => `Espera su turno: el límite del endpoint es de ${limit} por segundo.`,
    },
    earlyTry: 'Envío anticipado (no gasta ningún intento)',
    onlyLatest: (count) => `Solo se muestran los últimos ${count}.`,
    afterTakeover:
      'El remitente sufrió una interrupción antes de este intento, así que tu endpoint puede haber recibido este evento dos veces.',
    receipts: 'Comprobantes de entrega',
    noReceipt: 'Este evento se entregó antes de que empezáramos a guardar comprobantes.',
    noAttempts: 'No hay intentos registrados de este evento.',
    emptyAnswer: 'La respuesta estaba vacía.',
    skippedHelp: 'Este evento se omitió. Solo se envía si se solicita.',
    givenUp: 'No habrá más intentos. Los eventos posteriores ya no lo esperan, y se puede volver a enviar.',
    keptTrying: 'Seguimos intentándolo.',
    resendHelp:
      'Los eventos que ya llegaron se envían otra vez, con el mismo webhook-id. Si tu servidor descarta los identificadores que ya conoce, los ignorará.',
    resend: {
      counting: 'Contando los eventos…',
      count: (count) => `Eventos que se reenviarán: ${count}.`,
      capped: 'El recuento se detuvo antes de terminar, así que hay más.',
      delays: 'Los eventos nuevos esperan hasta que termine el reenvío.',
      waitAbout: (time) => `Duración estimada: ${time}.`,
      waitAtLeast: (time) => `Duración estimada: más de ${time}.`,
      left: (left, total) => `Eventos restantes: ${left} de ${total}.`,
      stop: 'Detener el reenvío',
      stopHelp: 'Si lo detienes, los eventos nuevos se entregan igualmente.',
      stopped: 'El reenvío se ha detenido.',
    },
    oldUrl: 'URL anterior',
    newUrl: 'URL nueva',
    newSecretHelp:
      'Las peticiones se firman con el secreto antiguo y el nuevo durante 24 horas, para que puedas cambiarlo con calma.',
    newKeysHelp:
      'Las peticiones se firman con la clave antigua y la nueva durante 24 horas, para que puedas cambiarla con calma.',
    mayChangeAtOnce:
      'Las peticiones pueden firmarse de inmediato solo con el secreto nuevo, o con el antiguo durante un máximo de 24 horas. Haz que tu servidor acepte ambos durante ese tiempo.',
    switchInTime: 'Después, tu servidor rechazará nuestras peticiones si no has hecho el cambio.',
    deleteHelp: 'Dejará de recibir eventos. Los no entregados ya no se podrán enviar.',
  },
  fr: {
    history: {
      title: 'Historique des modifications',
      none: 'Aucune modification récente',
      created: 'Créé',
      deleted: 'Supprimé',
      changed: (names) => `Modifié : ${names}`,
      paused: 'Mis en pause',
      resumed: 'Réactivé',
      suspended: 'Suspendu',
      unsuspended: 'Fin de la suspension',
      secret: 'Secret de signature remplacé',
      offset: 'Événements renvoyés ou ignorés',
      otherSettings: 'Autres paramètres',
      byPortal: 'Dans ce portail',
      byCustomer: 'Via l’API',
      byOperator: 'Par l’expéditeur',
    },
    chatUrl: {
      slack:
        'Pour en obtenir une, ouvrez votre application Slack sur api.slack.com/apps, activez « Incoming Webhooks » et ajoutez un webhook pour un canal.',
      discord:
        'Pour en obtenir une, ouvrez les paramètres du serveur dans Discord, puis « Intégrations » et « Webhooks ». Créez un webhook et copiez son URL.',
    },
    hiddenUrl:
      'L’URL enregistrée est secrète et n’est pas affichée. Laissez ce champ vide pour la conserver.',
    publicKeyHelp:
      'Votre serveur en a besoin pour vérifier que les requêtes viennent de nous. Elle n’a pas à rester secrète.',
    secretHelp:
      'Copiez-le maintenant : il n’est affiché qu’une fois. Votre serveur en a besoin pour vérifier que les requêtes viennent de nous.',
    plainTest: 'Un simple événement de test',
    everything: 'Tous les événements, y compris les types ajoutés plus tard',
    chosen: 'Seulement les types que je choisis',
    typesHelp: 'Un par ligne. Un * à la fin remplace n’importe quelle suite : order.*',
    chatAdded: 'Les nouveaux événements sont désormais publiés dans votre canal.',
    added: 'Votre point de terminaison est prêt',
    toEndpoint: 'Voir le point de terminaison',
    endpointId: 'ID du point de terminaison pour vérifier les signatures',
    verify: 'Vérifier la signature',
    idOrKey: 'webhook-id ou clé',
    presets: ['Dernière heure', 'Dernières 24 heures', '7 derniers jours', '30 derniers jours'],
    missed: (amount) => `Événements supprimés avant d’avoir pu être envoyés : ${amount}`,
    exampleHelp: 'Cet exemple est signé comme un vrai événement. Votre serveur pourrait donc le traiter.',
    logAnswersHelp:
      'Les envois affichent alors le début de la réponse de votre serveur, pendant 7 jours au plus. En cas d’échec ou de nouvelle tentative, la réponse est toujours conservée.',
    noDeliveriesHelp:
      'Les événements apparaissent ici dès qu’ils se produisent. Envoyez un test pour voir si votre serveur répond.',
    searchAndFilter: 'Chercher et filtrer',
    noneFoundHelp:
      'Saisissez l’en-tête webhook-id en entier ou la fin d’une clé. Les événements de test et les événements supprimés sont introuvables.',
    olderLeft: 'Les événements plus anciens n’ont pas encore été parcourus.',
    waitsFor: {
      suspended: 'Il attend la fin de la suspension des envois.',
      paused: 'Il attend la reprise de l’endpoint.',
      disabled: 'Il attend la réactivation de l’endpoint.',
      earlier: 'Il attend cet événement antérieur, qui sera renvoyé :',
      sameKey: 'Il attend cet événement antérieur de même clé, qui sera renvoyé :',
      turn: 'Il attend son tour : les événements antérieurs partent d’abord.',
      rate: (limit) => `Il attend son tour : la limite de l’endpoint est de ${limit} par seconde.`,
    },
    earlyTry: 'Essai anticipé (ne consomme aucune tentative)',
    onlyLatest: (count) => `Seules les ${count} dernières sont affichées.`,
    afterTakeover:
      'L’expéditeur a été interrompu avant cette tentative. Votre serveur a donc pu recevoir cet événement deux fois.',
    receipts: 'Accusés de réception',
    noReceipt: 'Cet événement a été reçu avant que nous conservions les accusés de réception.',
    noAttempts: 'Aucune tentative n’est enregistrée pour cet événement.',
    emptyAnswer: 'La réponse était vide.',
    skippedHelp: 'Cet événement a été ignoré. Il n’est envoyé que sur demande.',
    givenUp:
      'Il n’y aura plus de tentatives. Les événements suivants ne l’attendent plus, et il peut encore être renvoyé.',
    keptTrying: 'Nous continuons d’essayer.',
    resendHelp:
      'Les événements déjà reçus arrivent à nouveau, avec le même webhook-id. Si votre serveur écarte les identifiants qu’il connaît déjà, il les ignorera.',
    resend: {
      counting: 'Comptage des événements…',
      count: (count) => `Événements à renvoyer : ${count}.`,
      capped: 'Le comptage s’est arrêté avant la fin, il y en a donc plus.',
      delays: 'Les nouveaux événements attendent la fin du renvoi.',
      waitAbout: (time) => `Durée estimée : ${time}.`,
      waitAtLeast: (time) => `Durée estimée : plus de ${time}.`,
      left: (left, total) => `Événements restants : ${left} sur ${total}.`,
      stop: 'Arrêter le renvoi',
      stopHelp: 'Si vous l’arrêtez, les nouveaux événements sont tout de même envoyés.',
      stopped: 'Le renvoi est arrêté.',
    },
    oldUrl: 'Ancienne URL',
    newUrl: 'Nouvelle URL',
    newSecretHelp:
      'Les requêtes sont signées avec l’ancien et le nouveau secret pendant 24 heures, le temps de faire le changement.',
    newKeysHelp:
      'Les requêtes sont signées avec l’ancienne et la nouvelle clé pendant 24 heures, le temps de faire le changement.',
    mayChangeAtOnce:
      'Les requêtes peuvent être signées aussitôt avec le seul nouveau secret, ou avec l’ancien pendant 24 heures au plus. Votre serveur doit accepter les deux pendant ce temps.',
    switchInTime: 'Ensuite, votre serveur refusera nos requêtes si vous n’avez pas fait le changement.',
    deleteHelp: 'Il ne recevra plus rien. Les événements non reçus ne pourront plus être envoyés.',
  },
}

/** The longer texts for adding, watching and changing an endpoint. They are apart from the others, so that the first page doesn't load them. */
export function useEndpointTexts(): typeof en {
  return others[useTexts().language] ?? en
}
